//! A form of `#[async_trait]` that compiles quickly for types that reach the `Api`.

/// Implements a trait that was declared with `#[async_trait]`. Associated types come first, and a method that borrows more
/// than `self` comes last, inside `verbatim!`.
///
/// Under the lifetime bounds that `async_trait` adds, the compiler proves anew for each method that all of `Api` is `Send`. Here
/// the body is in a method without bounds, so the proof is cached.
macro_rules! boxed_methods {
    (
        impl $trait:ident for $type:ty {
            $(type $name:ident = $associated:ty;)*
            $(async fn $method:ident(&$self:ident $(, $argument:ident: $in:ty)* $(,)?) -> $out:ty $body:block)*
            $(verbatim! { $($item:tt)* })?
        }
    ) => {
        impl $trait for $type {
            $(type $name = $associated;)*

            $(fn $method<'s: 'f, 'f>(&'s self $(, $argument: $in)*) -> futures::future::BoxFuture<'f, $out>
            where
                Self: 'f,
            {
                trait Unbounded {
                    fn serve(&self $(, $argument: $in)*) -> futures::future::BoxFuture<'_, $out>;
                }
                impl Unbounded for $type {
                    fn serve(&$self $(, $argument: $in)*) -> futures::future::BoxFuture<'_, $out> {
                        Box::pin(async move $body)
                    }
                }
                Unbounded::serve(self $(, $argument)*)
            })*

            $($($item)*)?
        }
    };
}

pub(crate) use boxed_methods;

//! Rewrites a copy of the client's sources, so that the `pub fn` which the variable `MUTANT` names does nothing:
//! `mutate DIRECTORY`. It prints the names.
//!
//! Such a function returns an unchanged builder, no items, or a default value. If its type has none of these, it panics.

#![allow(clippy::print_stdout, reason = "a script reads the names")]

use std::{fs, path::Path};

use quote::{ToTokens, quote};
use syn::{
    Block, Expr, GenericArgument, ImplItem, Item, PathArguments, ReturnType, Signature, Type, Visibility,
    parse_quote,
};

type Error = Box<dyn std::error::Error>;

fn main() -> Result<(), Error> {
    rewrite(Path::new(&std::env::args().nth(1).ok_or("usage: mutate DIRECTORY")?))
}

fn rewrite(path: &Path) -> Result<(), Error> {
    if path.is_dir() {
        return fs::read_dir(path)?.try_for_each(|entry| rewrite(&entry?.path()));
    }
    let mut file = syn::parse_file(&fs::read_to_string(path)?)?;
    for item in &mut file.items {
        match item {
            Item::Fn(function) => add_switch("", &function.vis, &function.sig, &mut function.block),
            Item::Impl(block) => {
                let owner = format!("{}::", block.self_ty.to_token_stream());
                for item in &mut block.items {
                    if let ImplItem::Fn(method) = item {
                        add_switch(&owner, &method.vis, &method.sig, &mut method.block);
                    }
                }
            }
            _ => {}
        }
    }
    if path.ends_with("lib.rs") {
        file.attrs.push(parse_quote!(#![allow(warnings)]));
        file.items.push(support());
    }
    Ok(fs::write(path, file.to_token_stream().to_string())?)
}

fn add_switch(owner: &str, visibility: &Visibility, signature: &Signature, body: &mut Block) {
    let is_empty_already = body.to_token_stream().to_string() == quote!({ Self::default() }).to_string();
    if !matches!(visibility, Visibility::Public(_)) || is_empty_already {
        return;
    }
    let name = format!("{owner}{}", signature.ident);
    println!("{name}");
    let is_mutant = quote!(std::env::var("MUTANT").as_deref() == Ok(#name));
    let returned = match &signature.output {
        ReturnType::Default => &parse_quote!(()),
        ReturnType::Type(_, returned) => &**returned,
    };
    let is_builder = signature.receiver().is_some() && returned.to_token_stream().to_string() == "Self";
    *body = if let Type::ImplTrait(_) = returned {
        parse_quote!({ use futures::StreamExt as _; (#body).take(if #is_mutant { 0 } else { usize::MAX }) })
    } else {
        let nothing = if is_builder { parse_quote!(self) } else { nothing(returned) };
        parse_quote!({ use crate::mutant::Otherwise as _; if #is_mutant { return #nothing; } #body })
    };
}

fn nothing(of: &Type) -> Expr {
    if let Type::Path(of) = of
        && let Some(result) = of.path.segments.last().filter(|last| last.ident == "Result")
        && let PathArguments::AngleBracketed(arguments) = &result.arguments
        && let Some(GenericArgument::Type(success)) = arguments.args.first()
    {
        let success = nothing(success);
        return parse_quote!(Ok(#success));
    }
    match of {
        Type::ImplTrait(_) => parse_quote!(panic!("it has no value to return")),
        _ => parse_quote!(crate::mutant::Of::<#of>::nothing()),
    }
}

/// The compiler prefers an inherent function where its bounds hold, and else takes that of a trait.
fn support() -> Item {
    parse_quote! {
        mod mutant {
            pub struct Of<T>(T);
            impl<T: Default> Of<T> {
                pub fn nothing() -> T { T::default() }
            }
            pub trait Otherwise<T> {
                fn nothing() -> T { panic!("it has no value to return") }
            }
            impl<T> Otherwise<T> for Of<T> {}
        }
    }
}

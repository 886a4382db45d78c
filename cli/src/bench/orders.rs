//! Events like those of a shop: their ids do not compress, and their structure does.

use rand::{random, random_range};
use serde_json::json;
use uuid::{Builder, Uuid};

const CUSTOMERS: u32 = 200_000;
const PRODUCTS: u32 = 5_000;

/// The id of a new order, and its data: about 350 bytes with three or four UUIDs more. The id is in `account`, which has the index.
pub fn new_order() -> (String, String) {
    let (order, customer) = (Uuid::new_v4().to_string(), random_range(0..CUSTOMERS));
    let item = || {
        let product = random_range(0..PRODUCTS);
        json!({"product": stable_id("product", product), "quantity": random_range(1..5), "cents": 99 + product * 7})
    };
    let data = json!({
        "account": order,
        "customer": stable_id("customer", customer),
        "email": format!("customer-{customer}@example.org"),
        "items": Vec::from_iter(std::iter::repeat_with(item).take(1 + usize::from(random::<bool>()))),
        "currency": "EUR",
        "payment": Uuid::new_v4().to_string(),
        "status": "placed",
    });
    (order, data.to_string())
}

fn stable_id(kind: &str, number: u32) -> String {
    let hash = blake3::derive_key(kind, &number.to_be_bytes());
    Builder::from_random_bytes(*hash.first_chunk().expect("a hash has 32 bytes")).into_uuid().to_string()
}

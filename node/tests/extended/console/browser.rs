//! The console in a real browser.

use super::{chromium::Chromium, *};

/// Keys as WebDriver numbers them.
const TAB: &str = "\u{e004}";
const ENTER: &str = "\u{e007}";
const ESCAPE: &str = "\u{e00c}";

const CONTROLS: [&str; 8] =
    ["button", "link", "textbox", "searchbox", "checkbox", "combobox", "spinbutton", "DisclosureTriangle"];

/// Tabs to the link or button with this text, or to the field with this name.
async fn tab_to(browser: &Chromium, wanted: &str) {
    for _ in 0..100 {
        if browser.evaluate("document.activeElement.name || document.activeElement.innerText").await == wanted
        {
            assert_eq!(
                browser.evaluate("getComputedStyle(document.activeElement).outlineStyle").await,
                "solid"
            );
            return;
        }
        browser.press(TAB).await;
    }
    panic!("the keys do not reach {wanted}");
}

async fn activate(browser: &Chromium, text: &str) {
    tab_to(browser, text).await;
    browser.press(ENTER).await;
}

async fn assert_quiet(browser: &Chromium, origin: &str) {
    // Chromium gives advice on password forms.
    let messages =
        Vec::from_iter(browser.log("browser").await.into_iter().filter(|message| !message.contains("[DOM]")));
    assert_eq!(messages, [""; 0]);
    let entries = browser
        .log("performance")
        .await
        .into_iter()
        .map(|entry| serde_json::from_str::<Value>(&entry).unwrap());
    let urls =
        entries.filter_map(|entry| Some(entry.pointer("/message/params/request/url")?.as_str()?.to_owned()));
    let urls: Vec<_> = urls.filter(|url| url.starts_with("http")).collect();
    assert!(urls.len() > 10 && urls.iter().all(|url| url.starts_with(&format!("{origin}/"))), "{urls:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_alone_find_open_follow_replay_and_delete() {
    let Some(browser) = Chromium::start().await else { return };
    let shop = Shop::start(1, |_| {}).await;
    tour(browser, &shop.visitor.origin.clone(), shop).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_same_works_behind_nginx() {
    let Some(browser) = Chromium::start().await else { return };
    let shop = Shop::start(1, |_| {}).await;
    let Some(nginx) = nginx::Nginx::before(&shop).await else { return };
    tour(browser, &nginx.url, shop).await;
}

async fn tour(browser: Chromium, url: &str, mut shop: Shop) {
    shop.save_types(["Placed", "Paid", "Other"]).await;
    shop.park(json!({"name": "billing", "query": "@type=Paid"}), 1, "card refused").await;
    shop.count_types().await;
    shop.api.tell("Access/SetAccess", json!({"mode": "ACCESS_MODE_REPORTED"})).await;
    browser.client.goto(&format!("{url}/")).await.unwrap();
    tab_to(&browser, "token").await;
    browser.press(&format!("{}{ENTER}", shop.admin_token.trim())).await;
    browser.shows("What is wrong right now").await;
    assert_eq!(browser.evaluate("document.cookie").await, "");

    browser.press("?").await;
    browser.shows("Live on or off").await;
    browser.press(&format!("{ESCAPE}j{ENTER}")).await;
    browser.shows("Other").await;
    browser.press("/@type").await;
    let suggested = "Array.from(document.activeElement.list.options, option => option.value).join()";
    let expected = "@type=Other,@type=Paid,@type=Placed";
    wait_until("types are suggested", async || browser.evaluate(suggested).await == expected).await;
    browser.press(&format!("^=P{ENTER}")).await;
    browser.shows("looked at").await;
    browser.press("l").await;
    browser.shows("new events appear on top").await;
    shop.save_types(["Other", "Packed"]).await;
    browser.shows("Packed").await;
    assert_eq!(
        browser.evaluate("Array.from(document.querySelectorAll('[data-row]'), row => row.innerText)").await,
        json!(["Packed", "Paid", "Placed"])
    );
    browser.press(&format!("jjjk{ENTER}")).await;
    browser.shows("Because of").await;
    assert_eq!(browser.evaluate("document.querySelector('h1').innerText").await, "Paid");

    activate(&browser, "Groups").await;
    browser.shows("Parked events wait").await;
    browser.press(&format!("j{ENTER}")).await;
    browser.shows("card refused").await;
    browser.press("j ").await;
    activate(&browser, "Deliver the chosen again").await;
    browser.shows("The group delivers 1 event again.").await;

    activate(&browser, "Settings").await;
    browser.shows("Who changed this boundary").await;
    tab_to(&browser, "confirm").await;
    browser.press(&format!("shop{ENTER}")).await;
    browser.shows("The boundary is deleted.").await;
    assert_quiet(&browser, url).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn figures_refresh_and_times_are_local() {
    let Some(browser) = Chromium::start().await else { return };
    let mut shop = Shop::start(1, |_| {}).await;
    browser.client.goto(&format!("{}/console/b/shop/schedule", shop.visitor.origin)).await.unwrap();
    browser.shows("No event is scheduled").await;
    // 2031-01-01 00:00 UTC.
    shop.save(
        json!([{"eventType": "Reminder", "data": {}, "deliverAtMs": 1_924_992_000_000_u64}]),
        json!([]),
    )
    .await;
    browser.shows("2031-01-01 05:30:00").await;
    activate(&browser, "Move").await;
    assert_eq!(browser.evaluate("document.querySelector('[name=at]').value").await, "2031-01-01T05:30");
    browser.evaluate("document.querySelector('[name=at]').value = '2031-01-02T07:00'").await;
    activate(&browser, "Move the event").await;
    browser.shows("The event is moved.").await;
    shop.visitor.get("/console/b/shop/schedule").await.says(200, "2031-01-02 01:30:00 UTC");
    shop.cluster.stop_node(0).await;
    browser.shows("This node does not answer.").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_form_keeps_its_text_and_works_again_when_a_leader_is_back() {
    let Some(browser) = Chromium::start().await else { return };
    let mut shop = Shop::start(2, |_| {}).await;
    shop.cluster.stop_node(1).await;
    browser.client.goto(&format!("{}/console/b/shop/write", shop.visitor.origin)).await.unwrap();
    browser.shows("Buttons that write are off").await;
    tab_to(&browser, "type").await;
    browser.press("Paid").await;
    shop.cluster.start_node(1).await;
    let is_off = "document.querySelector('[data-writes]').disabled";
    wait_until("the button is on", async || browser.evaluate(is_off).await == false).await;
    browser.press(ENTER).await;
    browser.shows("The event is written.").await;
    assert_eq!(shop.visitor.get("/console/b/shop").await.rows(), ["Paid"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn every_page_fits_has_contrast_and_names_its_controls() {
    let Some(browser) = Chromium::start().await else { return };
    let mut shop = Shop::start(1, |_| {}).await;
    let (paths, origin) = (shop.fill(&"LongWordWithoutBreak".repeat(5)).await, shop.visitor.origin.clone());
    browser.client.goto(&format!("{origin}/console/login")).await.unwrap();
    tab_to(&browser, "token").await;
    browser.press(&format!("{}{ENTER}", shop.admin_token.trim())).await;
    browser.shows("Overview").await;
    let inspect = format!("{} return inspect();", include_str!("inspect.js"));
    for (_, path) in paths
        .iter()
        .filter(|(method, path)| method == "GET" && !path.ends_with("tail") && !path.ends_with("raw"))
    {
        browser.client.goto(&format!("{origin}{path}?all=1&done=Saved")).await.unwrap();
        for (width, scheme) in [(400, "dark"), (400, "light"), (1280, "dark"), (1280, "light")] {
            let screen = json!({"width": width, "height": 800, "deviceScaleFactor": 1, "mobile": false});
            browser.devtools("Emulation.setDeviceMetricsOverride", screen).await;
            browser
                .devtools(
                    "Emulation.setEmulatedMedia",
                    json!({"features": [{"name": "prefers-color-scheme", "value": scheme}]}),
                )
                .await;
            assert_eq!(
                browser.client.execute(&inspect, Vec::new()).await.unwrap(),
                json!([]),
                "{path} at {width} px, {scheme}"
            );
        }
        let tree = browser.devtools("Accessibility.getFullAXTree", json!({})).await;
        let is_control =
            |node: &&Value| CONTROLS.contains(&node["role"]["value"].as_str().unwrap_or_default());
        let controls: Vec<_> = tree["nodes"].as_array().unwrap().iter().filter(is_control).collect();
        let unnamed: Vec<_> =
            controls.iter().filter(|node| node["name"]["value"].as_str().is_none_or(str::is_empty)).collect();
        assert!(controls.len() > 5 && unnamed.is_empty(), "{path}: {unnamed:?}");
    }
    assert_quiet(&browser, &origin).await;

    browser
        .devtools(
            "Emulation.setDeviceMetricsOverride",
            json!({"width": 400, "height": 800, "deviceScaleFactor": 1, "mobile": false}),
        )
        .await;
    browser
        .evaluate(
            "Object.assign(document.querySelector('h1').style, {color: '#999', width: '500px'}) && null",
        )
        .await;
    assert_eq!(
        browser.client.execute(&inspect, Vec::new()).await.unwrap().as_array().unwrap().len(),
        3,
        "the check can fail"
    );
}

//! Lists show a caller only what it may see, also in the places of their pages.

use tidemark_proto::v1::{
    self, boundaries_client::BoundariesClient, subscriptions_client::SubscriptionsClient,
};

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn boundaries_groups_subscriptions_leases_and_members_are_shown_by_rights() {
    let secured = Secured::start(1, |_| {}).await;
    let admin = &secured.admin;
    let mut open = Vec::new();
    for name in ["a_secret", "orders", "p_secret", "shared"] {
        create(admin, boundary(name)).await;
        let query = Some(v1::Query { text: "customer=c-7".into(), ..Default::default() });
        let request = v1::EraseRequest {
            boundary: name.into(),
            query,
            fields: vec!["email".into()],
            ..Default::default()
        };
        let patience = std::time::Duration::from_secs(60);
        let id = admin.erase(&request, patience).await.unwrap().erasure.unwrap().id;
        admin.erase(&v1::EraseRequest { id, confirm: true, ..request }, patience).await.unwrap();
        for reader in ["billing", "mailer"] {
            let definition = Some(v1::GroupDefinition { name: reader.into(), ..Default::default() });
            admin
                .create_group(v1::CreateGroupRequest {
                    boundary: name.into(),
                    definition,
                    after_position: None,
                    confirm: false,
                })
                .await
                .unwrap();
            let request = v1::CatchUpSubscribeToEventsRequest {
                boundary: name.into(),
                subscriber_name: reader.into(),
                ..Default::default()
            };
            let token = std::fs::read_to_string(admin_token(&secured.cluster, 0)).unwrap();
            open.push(
                SubscriptionsClient::new(secured.channel(0))
                    .catch_up_subscribe_to_events(with_token(token.trim(), request))
                    .await
                    .unwrap(),
            );
        }
    }
    let token = secured.user("shop", &["SUBSCRIBE,CONSUME:orders:mail*", "READ:shared"]).await.secret;
    let shop = secured.client(0, &token);

    let request = v1::ListBoundariesRequest { count: 1, ..Default::default() };
    let page = BoundariesClient::new(secured.channel(0))
        .list_boundaries(with_token(&token, request))
        .await
        .unwrap()
        .into_inner();
    assert_eq!(
        (&*page.boundaries[0].definition.as_ref().unwrap().name, &*page.next_name),
        ("orders", "shared")
    );
    let manager = secured.client(0, &secured.user("manager", &["MANAGE:orders", "READ:shared"]).await.secret);
    assert_eq!(
        Vec::from_iter(manager.list_erasures("").await.unwrap().into_iter().map(|one| one.boundary)),
        ["orders"]
    );
    let groups = shop.list_groups("orders").await.unwrap();
    assert_eq!(Vec::from_iter(groups.into_iter().map(|group| group.definition.unwrap().name)), ["mailer"]);
    let leases = shop.list_leases().await.unwrap();
    assert_eq!(Vec::from_iter(leases.iter().map(|lease| &*lease.boundary)), ["shared"; 2]);
    let (mut seen, mut request) =
        (Vec::new(), v1::ListSubscriptionsRequest { count: 1, ..Default::default() });
    loop {
        let page = SubscriptionsClient::new(secured.channel(0))
            .list_subscriptions(with_token(&token, request.clone()))
            .await
            .unwrap()
            .into_inner();
        seen.extend(page.subscriptions.iter().map(|one| format!("{} {}", one.boundary, one.subscriber_name)));
        if page.next_token.is_empty() {
            break;
        }
        assert!(page.next_token.starts_with(b"shared"));
        request.from_token = page.next_token;
    }
    assert_eq!(seen, ["orders mailer", "shared billing", "shared mailer"]);
    let member = v1::MemberInfo {
        node_id: 1,
        client_address: secured.cluster.address(0),
        voter: true,
        role: v1::Role::Leader.into(),
        ..Default::default()
    };
    assert_eq!(shop.cluster_info().await.unwrap().members, [member]);
    let observer = secured.client(0, &secured.user("observer", &["OBSERVE"]).await.secret);
    assert!(observer.cluster_info().await.unwrap().members[0].applied_index > 0);
    assert!(
        observer.list_leases().await.unwrap().len() >= 8
            && observer.list_boundaries().await.unwrap().is_empty()
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_consumer_creates_its_group_only_with_the_right_to_manage() {
    let secured = Secured::start(1, |_| {}).await;
    for (name, grant, creates) in
        [("plain", "CONSUME:orders", false), ("manager", "CONSUME,MANAGE:orders", true)]
    {
        let token = secured.user(name, &[grant]).await.secret;
        let open = v1::ConsumeOpen {
            boundary: "orders".into(),
            group: name.into(),
            create: Some(Default::default()),
            ..Default::default()
        };
        let message = prost::Message::encode_to_vec(&v1::ConsumeRequest {
            item: Some(v1::consume_request::Item::Open(open)),
        });
        let answer = permissions::call(secured.channel(0), "Groups.Consume", Some(&token), message).await;
        assert_eq!(answer.is_err_and(|status| status.code() == tonic::Code::NotFound), !creates);
        assert_eq!(secured.admin.get_group("orders", name).await.is_ok(), creates);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_consumer_that_may_not_manage_is_told_that_its_group_differs() {
    let secured = Secured::start(3, |_| {}).await;
    let definition = Some(v1::GroupDefinition { name: "mailer".into(), ..Default::default() });
    let request = v1::CreateGroupRequest { boundary: "orders".into(), definition, ..Default::default() };
    secured.admin.create_group(request).await.unwrap();
    let token = secured.user("worker", &["CONSUME:orders:mailer"]).await.secret;
    for node in 0..3 {
        let create = Some(v1::GroupDefinition { ordered_by: "order".into(), ..Default::default() });
        let open = v1::ConsumeOpen {
            boundary: "orders".into(),
            group: "mailer".into(),
            create,
            ..Default::default()
        };
        let first = v1::ConsumeRequest { item: Some(v1::consume_request::Item::Open(open)) };
        let requests = futures::StreamExt::chain(tokio_stream::once(first), tokio_stream::pending());
        let mut service = v1::groups_client::GroupsClient::new(secured.channel(node));
        let started = service
            .consume(with_token(&token, requests))
            .await
            .unwrap()
            .into_inner()
            .message()
            .await
            .unwrap();
        assert!(format!("{started:?}").contains("expects them ordered by order"), "{started:?}");
    }
}

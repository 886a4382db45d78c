//! Passwords, sessions, tokens and `admin.token`, and the changes of users and roles.

use std::os::unix::fs::PermissionsExt;

use tidemark_proto::v1::{AccessRole, LogInRequest, SetPasswordRequest, access_client::AccessClient};

use super::*;

pub fn password(user: &str, password: &str, old_password: &str) -> SetPasswordRequest {
    SetPasswordRequest { user: user.into(), password: password.into(), old_password: old_password.into() }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_token_of_a_node_is_private_new_at_each_start_and_valid_nowhere_else() {
    let mut secured = Secured::start(3, |_| {}).await;
    let path = admin_token(&secured.cluster, 1);
    let token = std::fs::read_to_string(&path).unwrap();
    assert_eq!((path.metadata().unwrap().permissions().mode() & 0o777, token.trim().len()), (0o600, 4 + 64));
    secured.client(1, &token).list_users().await.unwrap();
    refusal(secured.client(2, &token).list_users().await);
    secured.cluster.stop_node(1).await;
    assert!(!path.exists());
    secured.cluster.start_node(1).await;
    refusal(secured.client(1, &token).list_users().await);
    secured.cluster.stop_node(1).await;
    secured.cluster.config(1).access.admin_token = false;
    secured.cluster.start_node(1).await;
    assert!(!path.exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_session_is_good_on_every_node_until_the_password_changes() {
    let secured = Secured::start(3, |_| {}).await;
    let token = secured.user("anna", &["APPEND:orders"]).await.secret;
    assert!(
        api_error(secured.admin.set_password(password("anna", "short", "")).await)
            .to_string()
            .contains("12 to 1024 bytes")
    );
    secured.admin.set_password(password("anna", PASSWORD, "")).await.unwrap();
    let anonymous = secured.cluster.client(1).await;
    assert_eq!(
        refusal(anonymous.log_in("anna", "another password").await),
        refusal(anonymous.log_in("nobody", PASSWORD).await)
    );
    let session = secured.client(2, &anonymous.log_in("anna", PASSWORD).await.unwrap().secret);
    let by_password = client(&secured.cluster.address(0), Credentials::password("anna", PASSWORD));
    by_password.save(order()).await.unwrap();
    session.issue_token(token_of("")).await.unwrap();

    assert_eq!(
        api_error(session.set_password(password("", "a new password", "a guess")).await),
        ApiError::invalid("old_password", "is wrong")
    );
    session.set_password(password("", "a new password", PASSWORD)).await.unwrap();
    refusal(session.ping("").await);
    refusal(anonymous.log_in("anna", PASSWORD).await);
    secured.client(2, &token).save(order()).await.unwrap();
    secured.admin.delete_user("anna").await.unwrap();
    secured.admin.put_user(user("anna", &["ADMIN"])).await.unwrap();
    refusal(secured.client(0, &token).ping("").await);
    refusal(anonymous.log_in("anna", "a new password").await);
}

#[tokio::test(flavor = "multi_thread")]
async fn guessing_is_slowed_down_for_its_address_only() {
    let secured = Secured::start(1, |_| {}).await;
    secured.user("anna", &[]).await;
    secured.admin.set_password(password("anna", PASSWORD, "")).await.unwrap();
    let from = |host: [u8; 4]| {
        let endpoint = Channel::from_shared(format!("http://{}", secured.cluster.address(0))).unwrap();
        AccessClient::new(endpoint.local_address(Some(host.into())).connect_lazy())
    };
    let attempt = |password: &str| LogInRequest { user: "anna".into(), password: password.into() };
    let mut guesser = from([127, 0, 0, 2]);
    for _ in 0..5 {
        assert_eq!(
            guesser.log_in(attempt("a guess")).await.unwrap_err().code(),
            tonic::Code::Unauthenticated
        );
    }
    // One attempt comes back every ten seconds, and a slow machine may have taken that long.
    let mut errors = Vec::new();
    for _ in 0..4 {
        errors.push(guesser.log_in(attempt("a guess")).await.unwrap_err());
    }
    let throttled = errors.iter().find(|error| error.code() == tonic::Code::ResourceExhausted);
    assert_eq!(
        throttled.map(tonic::Status::message),
        Some("this address has tried 5 wrong passwords in a row for this user; wait 10 s, then try again"),
        "{errors:?}"
    );
    let (mut guesser, mut hashed) = (from([127, 0, 0, 4]), 0);
    let guess = |number: u32| LogInRequest { user: format!("user{number}"), password: PASSWORD.into() };
    let paused = loop {
        match guesser.log_in(guess(hashed)).await.unwrap_err() {
            wrong if wrong.code() == tonic::Code::Unauthenticated && hashed < 100 => hashed += 1,
            other => break other,
        }
    };
    assert!(hashed >= 20, "{hashed}: {paused}");
    assert_eq!(
        paused.message(),
        "there were more than 20 failed logins from this address; wait 2 s, then try again"
    );
    from([127, 0, 0, 3]).log_in(attempt(PASSWORD)).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_login_makes_room_among_sessions_and_never_among_tokens() {
    let secured = Secured::start(1, |_| {}).await;
    secured.user("anna", &[]).await;
    secured.admin.set_password(password("anna", PASSWORD, "")).await.unwrap();
    let first = secured.admin.log_in("anna", PASSWORD).await.unwrap();
    for _ in 0..98 {
        secured.admin.issue_token(token_of("anna")).await.unwrap();
    }
    assert!(matches!(
        api_error(secured.admin.issue_token(token_of("anna")).await),
        ApiError::LimitExceeded { maximum: 100, .. }
    ));
    let second = secured.admin.log_in("anna", PASSWORD).await.unwrap();
    refusal(secured.client(0, &first.secret).ping("").await);
    assert_eq!(secured.client(0, &second.secret).list_tokens("").await.unwrap().len(), 100);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_token_with_grants_may_do_what_both_it_and_its_user_allow() {
    let secured = Secured::start(1, |_| {}).await;
    let other = secured.user("other", &[]).await.token.unwrap();
    secured.user("shop", &["READ,APPEND:orders"]).await;
    let grants = vec![grant("READ,MANAGE:*")];
    let reader = secured.client(
        0,
        &secured.admin.issue_token(IssueTokenRequest { grants, ..token_of("shop") }).await.unwrap().secret,
    );
    reader.get_events(support::everything("orders")).await.unwrap();
    refusal(reader.save(order()).await);
    refusal(reader.delete_boundary("orders").await);
    assert_eq!(reader.caller().await.unwrap().grants, [grant("READ:orders")]);
    assert!(matches!(api_error(reader.revoke_token(other.id).await), ApiError::NotFound { .. }));
    assert_eq!(secured.admin.list_tokens("other").await.unwrap(), [other]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_token_file_that_is_replaced_needs_no_new_client() {
    let (secured, file) = (Secured::start(1, |_| {}).await, tempfile::NamedTempFile::new().unwrap());
    let mut issued = secured.user("shop", &["APPEND:orders"]).await;
    std::fs::write(&file, &issued.secret).unwrap();
    let shop = client(&secured.cluster.address(0), Credentials::token_file(file.path()));
    for _ in 0..3 {
        shop.save(order()).await.unwrap();
        let old = std::mem::replace(&mut issued, secured.admin.issue_token(token_of("shop")).await.unwrap());
        std::fs::write(&file, &issued.secret).unwrap();
        secured.admin.revoke_token(old.token.unwrap().id).await.unwrap();
    }
    shop.save(order()).await.unwrap();
    secured.admin.revoke_token(issued.token.unwrap().id).await.unwrap();
    refusal(shop.save(order()).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn administrators_do_not_undo_each_other_and_roles_stay_while_they_are_used() {
    let secured = Secured::start(1, |_| {}).await;
    let admin = &secured.admin;
    let role = admin
        .put_role(AccessRole {
            name: "writers".into(),
            grants: vec![grant("APPEND:orders")],
            ..Default::default()
        })
        .await
        .unwrap();
    let shop = secured.client(0, &secured.user("shop", &[]).await.secret);
    let read = admin.user("shop").await.unwrap().unwrap();
    let with_role = User { roles: vec!["writers".into()], ..read.clone() };
    assert_eq!(
        admin.put_user(with_role.clone()).await.unwrap(),
        admin.put_user(with_role).await.unwrap(),
        "a repeat does no harm"
    );
    assert!(admin.put_user(User { disabled: true, ..read }).await.unwrap_err().is_conflict());
    assert_eq!(
        api_error(admin.put_user(user("shop", &[])).await),
        ApiError::invalid("user.name", "is taken")
    );
    shop.save(order()).await.unwrap();
    assert!(
        api_error(admin.delete_role("writers").await).to_string().contains("users still have this role (1)")
    );
    admin.put_role(AccessRole { grants: Vec::new(), ..role }).await.unwrap();
    refusal(shop.save(order()).await);
    admin.delete_user("shop").await.unwrap();
    admin.delete_role("writers").await.unwrap();

    let (anonymous, built_in) =
        (secured.cluster.client(0).await, admin.role("anonymous").await.unwrap().unwrap());
    api_error(admin.put_role(AccessRole { grants: vec![grant("MANAGE:*")], ..built_in.clone() }).await);
    admin.put_role(AccessRole { grants: vec![grant("READ:*")], ..built_in }).await.unwrap();
    anonymous.get_events(support::everything("orders")).await.unwrap();
    assert_eq!(refusal(anonymous.save(order()).await), "credentials are missing");
    refusal(anonymous.get_events(support::everything("tidemark_admin")).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn changes_of_access_reach_a_new_member_by_snapshot() {
    let cluster = Cluster::start(3, support::keep_little_log).await;
    let admin = client(&cluster.address(0), Credentials::token_file(admin_token(&cluster, 0)));
    let mut secured = Secured { cluster, admin };
    create(&secured.admin, boundary("orders")).await;
    let token = secured.user("shop", &["APPEND:orders"]).await.secret;
    secured.admin.set_access(AccessMode::Enforced, AuditLevel::Catalog).await.unwrap();
    let large = SaveRequest::new("orders")
        .event(EventToSave::new("T", format!(r#"{{"x":"{}"}}"#, "x".repeat(15_000))));
    let is_cut = async || {
        secured.admin.save(large.clone()).await.unwrap();
        secured.admin.cluster_info().await.unwrap().members.iter().all(|member| member.first_log_index > 30)
    };
    support::wait_until("the logs are cut", is_cut).await;

    let mut joining = secured.cluster.config(0).clone();
    let directory = tempfile::tempdir().unwrap();
    (joining.data_dir, joining.cluster, joining.listen.port) =
        (directory.path().to_owned(), Default::default(), 0);
    joining.peer_listen = Some(tidemark_node::config::Address::new(&joining.listen.host, 7_599));
    joining.cluster.join = Some(secured.cluster.address(0).parse().unwrap());
    let refused = tidemark_node::node::Node::start(joining).await.err().unwrap().to_string();
    assert!(refused.contains("joining at the address for clients"), "{refused}");
    let member = secured.cluster.config(0).peer_address().unwrap().clone();
    let index = secured.cluster.join(member, support::keep_little_log).await;
    secured.client(index, &token).save(order()).await.unwrap();
    refusal(secured.cluster.client(index).await.save(order()).await);
    assert!(secured.admin.compare_replicas(PATIENCE).await.unwrap().equal);
}

use futures::future::join_all;
use tidemark_client::{Credentials, Options};
use tidemark_proto::v1::{self, AccessMode, AuditLevel};

use super::*;

const PASSWORD: &str = "correct horse: battery";

/// Creates the administrator `root`, and returns a client with the node's `admin.token`.
async fn administrator(cluster: &Cluster) -> Client {
    let credentials = Some(Credentials::token_file(cluster.data_dir(0).join("admin.token")));
    let options = Options { credentials, request_timeout: PATIENCE, ..Options::new([cluster.address(0)]) };
    let admin = Client::connect(options).await.expect("it connects");
    let root = v1::User { name: "root".to_owned(), roles: vec!["admin".to_owned()], ..Default::default() };
    admin.put_user(root).await.expect("it is created");
    let password = v1::SetPasswordRequest {
        user: "root".to_owned(),
        password: PASSWORD.to_owned(),
        ..Default::default()
    };
    admin.set_password(password).await.expect("it is set");
    admin
}

fn new_user(name: &str, password: &str, role: &str) -> pb::CreateUserRequest {
    pb::CreateUserRequest {
        name: "The shop".to_owned(),
        username: name.to_owned(),
        password: password.to_owned(),
        roles: vec![role.to_owned()],
        boundary_permissions: Vec::new(),
    }
}

impl Program {
    async fn is_valid(&self, username: &str, password: &str) -> bool {
        let request =
            pb::ValidateCredentialsRequest { username: username.to_owned(), password: password.to_owned() };
        let checked = self
            .admin()
            .validate_credentials(self.request(request))
            .await
            .expect("it is checked")
            .into_inner();
        assert_eq!(checked.user.map(|user| user.username), checked.success.then(|| username.to_owned()));
        checked.success
    }

    async fn ping(&self) -> Result<tonic::metadata::MetadataMap, Status> {
        Ok(self.store().ping(self.request(pb::PingRequest {})).await?.into_parts().0)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn basic_is_enough_and_no_token_comes_back() {
    let (cluster, default, _) = start(1, |_| {}).await;
    let (admin, root) = (administrator(&cluster).await, default.as_user(&format!("root:{PASSWORD}")));
    let nobody = Program { credentials: None, ..default.clone() };
    let (mut kept, mut ended) =
        (root.subscribe("a", None, None).await, default.subscribe("b", None, None).await);
    let first = default.save("Placed", "{}").await;
    assert_eq!((next(&mut kept).await.unwrap(), next(&mut ended).await.unwrap()), (first, first));
    for mode in [AccessMode::Open, AccessMode::Reported] {
        admin.set_access(mode, AuditLevel::Unspecified).await.unwrap();
        for program in [&default, &nobody, &root].repeat(8) {
            assert!(!program.ping().await.unwrap().contains_key("x-auth-token"));
        }
    }

    admin.set_access(AccessMode::Enforced, AuditLevel::Unspecified).await.unwrap();
    refused(nobody.ping().await, Code::Unauthenticated, "missing authorization header");
    refused(default.save_v2(&[], "{}").await, Code::Unauthenticated, "invalid credentials");
    refused(next(&mut ended).await, Code::Unauthenticated, "invalid credentials");
    // More first calls than may wait for the check of a password.
    let fresh = Program { channel: Program::of(&cluster, 0).channel, ..root.clone() };
    assert!(join_all((0..200).map(|_| fresh.ping())).await.iter().all(Result::is_ok));
    let mut stale = root.request(pb::PingRequest {});
    stale.metadata_mut().insert("x-auth-token", "of the old server".parse().unwrap());
    assert!(!root.store().ping(stale).await.unwrap().metadata().contains_key("x-auth-token"));
    let second = root.save("Placed", "{}").await;
    assert_eq!(next(&mut kept).await.unwrap(), second);

    let token = admin
        .issue_token(v1::IssueTokenRequest { user: "root".to_owned(), ..Default::default() })
        .await
        .unwrap()
        .secret;
    default.as_user(&format!("root:{token}")).ping().await.unwrap();
    refused(
        default.as_user(&format!("shop:{token}")).ping().await,
        Code::Unauthenticated,
        "invalid credentials",
    );
    let mut own_api = v1::event_store_client::EventStoreClient::new(root.channel.clone());
    refused(own_api.ping(root.request(v1::PingRequest::default())).await, Code::Unauthenticated, "not valid");
}

#[tokio::test(flavor = "multi_thread")]
async fn nobody_is_told_that_credentials_are_valid_without_users() {
    let (_cluster, program, _) = start(1, |_| {}).await;
    assert!(!program.is_valid("admin", "changeit").await && !program.is_valid("", "").await);
    let created = program.admin().create_user(program.request(new_user("eve", PASSWORD, "ADMIN"))).await;
    refused(created, Code::Unauthenticated, "invalid credentials");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_password_works_from_its_users_creation_until_it_changes() {
    let (cluster, default, _) = start(1, |_| {}).await;
    administrator(&cluster).await.set_access(AccessMode::Enforced, AuditLevel::Unspecified).await.unwrap();
    let (root, shop) =
        (default.as_user(&format!("root:{PASSWORD}")), default.as_user("shop:the first password"));
    let create = async |by: &Program, user| by.admin().create_user(by.request(user)).await;
    let change = async |by: &Program, current: &str| {
        let request = pb::ChangePasswordRequest {
            user_id: "shop".to_owned(),
            current_password: current.to_owned(),
            new_password: "the second password".to_owned(),
        };
        by.admin().change_password(by.request(request)).await
    };
    refused(create(&root, new_user("short", "short", "ADMIN")).await, Code::InvalidArgument, "password");
    refused(create(&root, new_user("shop", PASSWORD, "OWNER")).await, Code::InvalidArgument, "roles[0]");
    let created = create(&root, new_user("shop", "the first password", "OPERATIONS"))
        .await
        .unwrap()
        .into_inner()
        .user
        .unwrap();
    assert_eq!(
        (&*created.user_id, &*created.name, &created.roles[..]),
        ("shop", "The shop", &["OPERATIONS".to_owned()][..])
    );
    refused(create(&root, new_user("shop", PASSWORD, "OPERATIONS")).await, Code::AlreadyExists, "shop");
    let listed =
        root.admin().list_users(root.request(pb::ListUsersRequest {})).await.unwrap().into_inner().users;
    assert_eq!((listed.len(), &*listed[0].roles[0], &listed[1]), (2, "ADMIN", &created));

    let saved = shop.save("Placed", "{}").await;
    let mut subscription = shop.subscribe("mailer", None, None).await;
    assert_eq!(next(&mut subscription).await.unwrap(), saved);
    refused(create(&shop, new_user("eve", PASSWORD, "ADMIN")).await, Code::PermissionDenied, "ADMIN");
    assert!(root.is_valid("shop", "the first password").await && !root.is_valid("shop", PASSWORD).await);
    refused(change(&root, "a wrong password").await, Code::InvalidArgument, "current_password");
    change(&shop, "the first password").await.unwrap();
    refused(shop.ping().await, Code::Unauthenticated, "invalid credentials");
    refused(next(&mut subscription).await, Code::Unauthenticated, "invalid credentials");

    let shop = default.as_user("shop:the second password");
    shop.ping().await.unwrap();
    root.admin()
        .delete_user(root.request(pb::DeleteUserRequest { user_id: "shop".to_owned() }))
        .await
        .unwrap();
    refused(shop.ping().await, Code::Unauthenticated, "invalid credentials");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_remembered_password_does_not_help_a_guesser() {
    let (cluster, default, _) = start(1, |_| {}).await;
    administrator(&cluster).await.set_access(AccessMode::Enforced, AuditLevel::Unspecified).await.unwrap();
    let (root, guesser) = (default.as_user(&format!("root:{PASSWORD}")), Program::of(&cluster, 0));
    root.ping().await.unwrap();
    let is_throttled = async |password: &str| {
        let guess = guesser.as_user(&format!("root:{password}")).ping().await;
        guess.is_err_and(|status| status.code() == Code::ResourceExhausted)
    };
    // One attempt is granted every ten seconds, which may fall between the two.
    wait_until("a right guess looks like a wrong one", async || {
        is_throttled("guess").await && is_throttled(PASSWORD).await
    })
    .await;
    root.ping().await.unwrap();
}

//! Users, roles, tokens, and the credentials of the client.

use std::process::Command;

use tidemark_client::v1::*;
use tidemark_client::{Client, Credentials, Options, Tls};

use super::{AnyMethod, not_found, removes, returns_answer, sends};

#[tokio::test]
async fn users_are_stored_found_and_removed() {
    let anna = || message!(User, name: "anna");
    let (put, stored) = (message!(PutUserRequest, user: anna()), message!(PutUserResponse, user: anna()));
    assert_eq!(sends("Access/PutUser", put, stored, async |c| c.put_user(anna()).await).await, anna());

    let page = || message!(ListUsersResponse, users: [anna()]);
    let all = message!(ListUsersRequest, count: u32::MAX);
    assert_eq!(sends("Access/ListUsers", all, page(), async |c| c.list_users().await).await, [anna()]);
    for (name, found) in [("anna", Some(anna())), ("ann", None)] {
        let one = message!(ListUsersRequest, from_name: name, count: 1_u32);
        assert_eq!(sends("Access/ListUsers", one, page(), async |c| c.user(name).await).await, found);
    }

    let password = message!(SetPasswordRequest, user: "anna", password: "new");
    returns_answer("Access/SetPassword", password, (), async |c, r| c.set_password(r).await).await;
    let delete = message!(DeleteUserRequest, name: "anna");
    removes("Access/DeleteUser", delete, not_found(), async |c| c.delete_user("anna").await).await;
}

#[tokio::test]
async fn roles_are_stored_found_and_removed() {
    let role = || message!(AccessRole, name: "clerks");
    let (put, stored) = (message!(PutRoleRequest, role: role()), message!(PutRoleResponse, role: role()));
    assert_eq!(sends("Access/PutRole", put, stored, async |c| c.put_role(role()).await).await, role());

    let page = || message!(ListRolesResponse, roles: [role()]);
    let all = message!(ListRolesRequest, count: u32::MAX);
    assert_eq!(sends("Access/ListRoles", all, page(), async |c| c.list_roles().await).await, [role()]);
    for (name, found) in [("clerks", Some(role())), ("clerk", None)] {
        let one = message!(ListRolesRequest, from_name: name, count: 1_u32);
        assert_eq!(sends("Access/ListRoles", one, page(), async |c| c.role(name).await).await, found);
    }

    let delete = message!(DeleteRoleRequest, name: "clerks");
    removes("Access/DeleteRole", delete, not_found(), async |c| c.delete_role("clerks").await).await;
}

#[tokio::test]
async fn tokens_are_issued_listed_and_revoked() {
    let login = message!(LogInRequest, user: "anna", password: "word");
    let session = message!(LogInResponse, secret: "session");
    returns_answer("Access/LogIn", login, session, async |c, _| c.log_in("anna", "word").await).await;

    let issue = message!(IssueTokenRequest, user: "anna");
    let issued = message!(IssueTokenResponse, secret: "token");
    returns_answer("Access/IssueToken", issue, issued, async |c, r| c.issue_token(r).await).await;

    let tokens = [message!(Token, id: 7_u64)];
    let list = message!(ListTokensRequest, user: "anna");
    let page = message!(ListTokensResponse, tokens: tokens.clone());
    assert_eq!(sends("Access/ListTokens", list, page, async |c| c.list_tokens("anna").await).await, tokens);
    let revoke = RevokeTokenRequest { id: 7 };
    removes("Access/RevokeToken", revoke, not_found(), async |c| c.revoke_token(7).await).await;
}

#[tokio::test]
async fn access_is_set_and_shown() {
    let (mode, audit) = (AccessMode::Enforced, AuditLevel::Catalog);
    let set = message!(SetAccessRequest, mode: mode, audit: audit);
    let answer = message!(SetAccessResponse, mode: mode);
    returns_answer("Access/SetAccess", set, answer, async |c, _| c.set_access(mode, audit).await).await;
    let access = message!(GetAccessResponse, mode: mode);
    returns_answer("Access/GetAccess", (), access, async |c, ()| c.get_access().await).await;
    let caller = message!(GetCallerResponse, name: "anna");
    returns_answer("Access/GetCaller", (), caller, async |c, ()| c.caller().await).await;
    let refusals = message!(ListRefusalsResponse, refusals: [message!(Refusal, caller: "anna")]);
    returns_answer("Access/ListRefusals", (), refusals, async |c, ()| c.list_refusals().await).await;
}

#[tokio::test]
async fn each_kind_of_credentials_reaches_the_node() {
    let node = AnyMethod::start();
    node.method::<(), ()>("EventStore/Ping", ());
    let logins = node.method::<LogInRequest, _>("Access/LogIn", message!(LogInResponse, secret: "session"));
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "stored\r\n").unwrap();
    for (credentials, header) in [
        (Credentials::token("given"), "Bearer given"),
        (Credentials::token_file(file.path()), "Bearer stored"),
        (Credentials::password("anna", "word"), "Bearer session"),
    ] {
        let options = Options { credentials: Some(credentials), ..node.options() };
        Client::connect_lazy(options).unwrap().ping("").await.unwrap();
        assert_eq!(node.authorization.lock().take().unwrap(), header);
    }
    assert_eq!(logins.asked(), [message!(LogInRequest, user: "anna", password: "word")]);
}

#[test]
fn options_come_from_the_environment() {
    const URL: &str = "one:1, two:2";
    if std::env::var("TIDEMARK_URL").as_deref() == Ok(URL) {
        let options = Options::from_environment().unwrap();
        assert_eq!(options.addresses, ["one:1", "two:2"]);
        assert_eq!(options.tls, Some(Tls { ca: Some("ca.pem".into()), identity: None }));
        assert!(options.credentials.is_some());
        return;
    }
    let set = [("TIDEMARK_URL", URL), ("TIDEMARK_CA", "ca.pem"), ("TIDEMARK_TOKEN", "token")];
    let empty = [("TIDEMARK_CLIENT_CERTIFICATE", ""), ("TIDEMARK_CLIENT_KEY", "")];
    passes_with("options_come_from_the_environment", &[&set[..], &empty].concat());
}

#[test]
fn an_identity_in_the_environment_is_never_ignored() {
    const VARIABLE: &str = "TIDEMARK_CLUSTER_IDENTITY";
    if std::env::var_os(VARIABLE).is_some() {
        assert_eq!(
            Options::from_environment().unwrap().cluster_identity,
            Some("a".repeat(32).parse().unwrap())
        );
        assert!(tidemark_client::ClientBuilder::from_environment().is_ok());
        return;
    }
    passes_with("an_identity_in_the_environment_is_never_ignored", &[(VARIABLE, &"a".repeat(32))]);
}

/// Starts the test again, because a program with threads cannot set its own variables safely.
fn passes_with(test: &str, variables: &[(&str, &str)]) {
    let again = Command::new(std::env::current_exe().unwrap()).arg(test).envs(variables.to_vec()).output();
    let printed = String::from_utf8(again.unwrap().stdout).unwrap();
    assert!(printed.contains(" 1 passed"), "{printed}");
}

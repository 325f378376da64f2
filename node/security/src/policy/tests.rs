use super::*;

const DID: &str = "did:key:z6MkiTBz1ymuepAQ4HEHYSF1H8quG5GLVVQR3djdX3mDooWp";
const POLICY: &str = r#"
store: reckon://shop/orders
tls: {memberNames: [orders-0.shop.svc, "::1"]}
serviceAccounts: {issuer: "https://cluster.test", jwks: '{"keys":[]}'}
oidc:
- issuer: https://login.test
grants:
- to: {serviceAccount: shop/checkout}
  can: [stream/append]
  on: ["stream/orders-*"]
- to: {did: "did:key:z6MkiTBz1ymuepAQ4HEHYSF1H8quG5GLVVQR3djdX3mDooWp"}
  can: [snapshot/*]
- to: {oidc: {issuer: "https://login.test", group: staff}}
  can: [stream/read]
- to:
    oidc:
      issuer: https://login.test
      subject: "123"
  can: [cluster/read]
- to: {certificate: "spiffe://shop/job"}
  can: [backup/read]
"#;

#[test]
fn defaults_are_the_strictest_settings() {
    let policy = Policy::parse(POLICY).unwrap();
    assert_eq!(policy.mode, Mode::Required);
    assert_eq!(policy.tls.members, MemberTls::Required);
    assert_eq!(policy.tls.plain_text, PlainText::Refused);
    assert_eq!(policy.oidc, [Oidc::new("https://login.test")]);
}

#[test]
fn null_fields_count_as_absent() {
    let short = Policy::parse("{store: 'reckon://a/b', tls: {memberNames: [NO]}}").unwrap();
    let long = "{store: 'reckon://a/b', tls: {memberNames: [NO], members: null, plainText: null}, \
                mode: null, serviceAccounts: null, oidc: null, grants: null}";
    assert_eq!(Policy::parse(long).unwrap(), short);
    assert_eq!(short.tls.member_names, ["NO"]);
}

#[test]
fn written_policy_reads_back_unchanged() {
    let mut policy = Policy::parse(POLICY).unwrap();
    let pem = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";
    policy.oidc[0].trusted_certificates = Some(pem.to_owned());
    for name in ["null", "true", "*", "a: b", "a #b", "long".repeat(40).as_str()] {
        let to = Subject::Certificate(name.to_owned());
        policy.grants.push(Grant { to, ..policy.grants[0].clone() });
    }
    assert_eq!(Policy::parse(&policy.to_yaml()).unwrap(), policy);
}

#[test]
fn identity_gets_only_its_own_grants() {
    let policy = Policy::parse(POLICY).unwrap();
    let user = |issuer: &str, subject: &str, group: &str| Identity::Oidc {
        issuer: issuer.to_owned(),
        subject: subject.to_owned(),
        groups: vec![group.to_owned()],
    };
    for (identity, expected) in [
        (Identity::ServiceAccount("shop/checkout".to_owned()), "stream/append"),
        (Identity::ServiceAccount("other/checkout".to_owned()), ""),
        (Identity::Did(DID.to_owned()), "snapshot/read snapshot/write"),
        (
            Identity::Certificate(vec![DID.to_owned(), "spiffe://shop/job".to_owned()]),
            "backup/read",
        ),
        (user("https://login.test", "123", "staff"), "stream/read cluster/read"),
        (user("https://login.test", "staff", "123"), ""),
        (user("https://other.test", "123", "staff"), ""),
    ] {
        let rights = policy.rights_of(&identity);
        let actions: Vec<_> = rights.pairs().map(|(action, _)| action.as_str()).collect();
        assert_eq!(actions.join(" "), expected, "{identity}");
    }
}

#[test]
fn invalid_policy_names_its_mistake() {
    for (valid, wrong, expected) in [
        ("shop/orders", "shop/orders/a", "`store`"),
        ("tls: {", "tls: {members: Accept, ", "`tls.plainText`"),
        ("tls: {", "tls: {members: Accept, plainText: Allowed, ", "`mode`"),
        ("\"::1\"", "\"*.shop.svc\"", "`tls.memberNames`"),
        ("\"keys\"", "\"key\"", "`serviceAccounts.jwks`"),
        ("- issuer: https", "- issuer: http", "`oidc[0].issuer`"),
        ("cluster.test", "login.test", "listed twice"),
        ("shop/checkout", "checkout", "`grants[0].to.serviceAccount`"),
        ("[stream/append]", "[]", "`grants[0].can`"),
        ("[stream/append]", "[stream/write]", "is not an action"),
        ("[\"stream/orders-*\"]", "[]", "`grants[0].on`"),
        ("  on:", "  onto:", "onto"),
        (r#"on: ["stream/orders-*"]"#, "on:", "expected sequence"),
        ("z6Mk", "z6", "`grants[1].to.did`"),
        ("group: staff", "group: staff, subject: a", "`grants[2].to.oidc`"),
    ] {
        let error = Policy::parse(&POLICY.replace(valid, wrong)).unwrap_err().to_string();
        assert!(error.contains(expected), "{wrong}: {error}");
    }
}

#[test]
fn grant_to_two_subjects_is_refused() {
    assert!(
        Policy::parse(&POLICY.replace("shop/checkout", "shop/checkout, certificate: a")).is_err()
    );
}

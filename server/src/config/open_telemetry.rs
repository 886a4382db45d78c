//! OpenTelemetry's environment variables.
//!
//! They may be meant for other programs, so they yield to the keys of `[traces]` and never keep a node from starting. Each one
//! either counts or gets a warning.

use std::collections::BTreeMap;

use super::{Effective, Origin};

const ATTRIBUTES: &str = "traces.resource_attributes";

pub(super) fn apply(effective: &mut Effective, environment: &[(String, String)]) {
    // The specification has an empty variable count as unset.
    let given = environment.iter().map(|(name, value)| (name.as_str(), value.trim()));
    let unused = given.filter(|(name, value)| name.starts_with("OTEL_") && !value.is_empty()).collect();
    let mut variables = Variables { unused, effective };
    variables.exporter();
    variables.sampler();
    variables.resource();
    variables.take_if("OTEL_PROPAGATORS", |all| {
        all.split(',').any(|one| one.trim().eq_ignore_ascii_case("tracecontext"))
    });
    for name in std::mem::take(&mut variables.unused).into_keys() {
        variables
            .ignore(name, "docs/operations/tracing.md does not list it with this value and these settings");
    }
}

type Variable<'v> = (&'v str, &'v str);

struct Variables<'v, 'e> {
    unused: BTreeMap<&'v str, &'v str>,
    effective: &'e mut Effective,
}

impl<'v> Variables<'v, '_> {
    fn exporter(&mut self) {
        self.take_word("OTEL_SDK_DISABLED", "false");
        self.take_word("OTEL_TRACES_EXPORTER", "otlp");
        let protocol = self.of_exporter("PROTOCOL");
        let other_protocol = protocol.filter(|(_, protocol)| !protocol.eq_ignore_ascii_case("grpc"));
        if let Some((name, _)) = other_protocol {
            self.ignore(name, "a node exports only with grpc");
        }
        // Another collector's authority must not replace that of the node's own.
        if self.effective.config.traces.endpoint.is_some() {
            if let Some((name, _)) = self.of_exporter("ENDPOINT") {
                self.ignore(name, "traces.endpoint is set");
            }
            return;
        }
        let is_off =
            self.take_word("OTEL_SDK_DISABLED", "true") | self.take_word("OTEL_TRACES_EXPORTER", "none");
        if is_off {
            self.unused.retain(|name, _| !name.starts_with("OTEL_EXPORTER_"));
        }
        let Some((name, address)) = self.of_exporter("ENDPOINT") else { return };
        if other_protocol.is_some() || self.unused.contains_key("OTEL_TRACES_EXPORTER") {
            return self.ignore(name, "it is meant for an exporter other than OTLP over gRPC");
        }
        if !cfg!(feature = "traces") {
            return self.ignore(name, "this build lacks the feature traces");
        }
        let is_plain =
            self.of_exporter("INSECURE").is_some_and(|(_, flag)| flag.eq_ignore_ascii_case("true"));
        let url = match (address.contains("://"), is_plain) {
            (true, _) => address.to_owned(),
            (false, true) => format!("http://{address}"),
            (false, false) => format!("https://{address}"),
        };
        self.set("traces.endpoint", name, &url);
        if self.effective.config.traces.endpoint.as_ref().is_some_and(|url| url.starts_with("https:"))
            && let Some((name, path)) = self.of_exporter("CERTIFICATE")
        {
            self.set("traces.ca", name, path);
        }
    }

    /// A node always follows the caller's decision, so only the samplers that are based on the parent apply.
    fn sampler(&mut self) {
        const SAMPLER: &str = "OTEL_TRACES_SAMPLER";
        let (name, ratio) = if self.take_word(SAMPLER, "parentbased_always_on") {
            (SAMPLER, "1")
        } else if self.take_word(SAMPLER, "parentbased_always_off") {
            (SAMPLER, "0")
        } else if self.take_word(SAMPLER, "parentbased_traceidratio") {
            self.unused.remove_entry("OTEL_TRACES_SAMPLER_ARG").unwrap_or((SAMPLER, "1"))
        } else {
            return;
        };
        self.set("traces.sample_ratio", name, ratio);
    }

    fn resource(&mut self) {
        if let Some((name, pairs)) = self.unused.remove_entry("OTEL_RESOURCE_ATTRIBUTES") {
            // This one variable has always replaced the file's value.
            if matches!(self.effective.origins.get(ATTRIBUTES), Some(Origin::File(_))) {
                self.replace(ATTRIBUTES, name, pairs);
            } else {
                self.set(ATTRIBUTES, name, pairs);
            }
        }
        let Some((name, service)) = self.unused.remove_entry("OTEL_SERVICE_NAME") else { return };
        let pair = format!("service.name={}", service.replace('%', "%25").replace(',', "%2C"));
        let is_own = self.effective.origins.get(ATTRIBUTES).is_some_and(
            |origin| !matches!(origin, Origin::Environment(variable) if variable.starts_with("OTEL_")),
        );
        // Of two pairs with one key, the later one counts.
        let pairs = match &self.effective.config.traces.resource_attributes {
            None => pair,
            Some(others) if is_own => format!("{pair},{others}"),
            Some(others) => format!("{others},{pair}"),
        };
        self.replace(ATTRIBUTES, name, &pairs);
    }

    /// The variable for traces, or else that for all signals.
    fn of_exporter(&mut self, option: &str) -> Option<Variable<'v>> {
        let [own, general] = ["TRACES_", ""]
            .map(|signal| self.unused.remove_entry(&*format!("OTEL_EXPORTER_OTLP_{signal}{option}")));
        own.or(general)
    }

    fn take_word(&mut self, name: &str, word: &str) -> bool {
        self.take_if(name, |value| value.eq_ignore_ascii_case(word))
    }

    fn take_if(&mut self, name: &str, holds: impl Fn(&str) -> bool) -> bool {
        self.unused.get(name).is_some_and(|value| holds(value)) && self.unused.remove(name).is_some()
    }

    fn set(&mut self, path: &str, name: &str, value: &str) {
        if self.effective.origins.contains_key(path) {
            self.ignore(name, &format!("{path} is set"));
        } else {
            self.replace(path, name, value);
        }
    }

    fn replace(&mut self, path: &str, name: &str, value: &str) {
        // The error would repeat the value, which may hold credentials.
        if self.effective.set(path, &value.into(), Origin::Environment(name.to_owned())).is_err() {
            self.ignore(name, &format!("it is not a valid value of {path}"));
        }
    }

    fn ignore(&mut self, name: &str, why: &str) {
        self.effective.warnings.push(format!("{name} is ignored, because {why}"));
    }
}

#[cfg(all(test, feature = "traces"))]
mod tests {
    use crate::config::{Config, Effective, Sources};

    fn load(variables: &str) -> Effective {
        let pairs = variables.split(' ').filter_map(|pair| pair.split_once('='));
        let name = |name: &str| name.replace("OTLP_", "OTEL_EXPORTER_OTLP_");
        let environment = pairs.map(|(short, value)| (name(short), value.to_owned())).collect();
        Config::load(&Sources { environment, ..Sources::default() })
            .expect("these variables never stop a start")
    }

    #[test]
    fn each_variable_counts_or_gets_a_warning() {
        for (variables, endpoint, warnings) in [
            (
                "OTLP_ENDPOINT=http://a:1 OTLP_PROTOCOL=GRPC OTEL_SDK_DISABLED=false OTLP_HEADERS=",
                Some("http://a:1"),
                0,
            ),
            (
                "OTLP_ENDPOINT=http://a:1 OTLP_TRACES_ENDPOINT=b:2 OTLP_CERTIFICATE=ca.pem",
                Some("https://b:2"),
                0,
            ),
            (
                "OTLP_ENDPOINT=a:1 OTLP_INSECURE=true OTEL_PROPAGATORS=baggage,tracecontext",
                Some("http://a:1"),
                0,
            ),
            ("OTLP_ENDPOINT=http://a:1 OTEL_SDK_DISABLED=TRUE", None, 0),
            ("OTLP_ENDPOINT=http://a:1 OTEL_TRACES_EXPORTER=none", None, 0),
            ("OTLP_ENDPOINT=http://a:1 OTEL_TRACES_EXPORTER=zipkin", None, 2),
            ("OTLP_ENDPOINT=http://a:1 OTLP_PROTOCOL=http/protobuf", None, 2),
            (
                "OTLP_ENDPOINT=http://a:1 OTLP_HEADERS=key=secret OTLP_CERTIFICATE=ca.pem",
                Some("http://a:1"),
                2,
            ),
            ("OTLP_ENDPOINT=https://anna:secret@a", None, 1),
            ("OTLP_ENDPOINT=http://a:1 TIDEMARK_TRACES_ENDPOINT=http://own:1", Some("http://own:1"), 1),
            ("OTEL_TRACES_SAMPLER=always_off OTEL_RESOURCE_ATTRIBUTES=secret", None, 2),
        ] {
            let loaded = load(variables);
            let found = (loaded.config.traces.endpoint.as_deref(), loaded.warnings().len());
            assert_eq!(found, (endpoint, warnings), "{variables}: {:?}", loaded.warnings());
            assert!(!loaded.warnings().concat().contains("secret"));
        }
    }

    #[test]
    fn samplers_and_names_yield_to_the_keys() {
        let ratio = "OTEL_TRACES_SAMPLER=parentbased_traceidratio";
        for (variables, expected) in [
            (ratio.to_owned(), "1"),
            (format!("{ratio} OTEL_TRACES_SAMPLER_ARG=0.25"), "0.25"),
            (format!("{ratio} TIDEMARK_TRACES_SAMPLE_RATIO=0.5"), "0.5"),
            ("OTEL_TRACES_SAMPLER=parentbased_always_off".to_owned(), "0"),
        ] {
            assert_eq!(load(&variables).config.traces.sample_ratio.to_string(), expected, "{variables}");
        }
        for (variable, expected) in [
            ("OTEL_RESOURCE_ATTRIBUTES", "service.name=x,service.name=a%2Cb"),
            ("TIDEMARK_TRACES_RESOURCE_ATTRIBUTES", "service.name=a%2Cb,service.name=x"),
        ] {
            let loaded = load(&format!("OTEL_SERVICE_NAME=a,b {variable}=service.name=x"));
            assert_eq!(loaded.config.traces.resource_attributes.as_deref(), Some(expected));
        }
    }
}

//! [`Operation`]: the description of one route, to which each argument of its handler and its result add
//! their part.
//!
//! A handler with an argument or a result that does not implement [`Describe`] cannot be routed.

use axum::extract::{RawPathParams, State};
use axum::http::Uri;
use serde_json::{Map, Value, json};
use utoipa::openapi::path::ParameterIn;
use utoipa::{IntoParams, ToSchema};

use super::schemas::{Direction, Schemas};

/// An extractor or a reply, which adds its parameters, its body or its responses to the description of a
/// route.
pub(crate) trait Describe {
    fn describe(_: &mut Operation<'_>) {}
}

impl<T> Describe for State<T> {}
impl Describe for Uri {}
impl Describe for RawPathParams {}

impl<T: Describe, E: Describe> Describe for Result<T, E> {
    fn describe(operation: &mut Operation<'_>) {
        E::describe(operation);
        T::describe(operation);
    }
}

/// A handler whose arguments and result describe themselves.
pub(crate) trait Signature<Arguments> {
    fn describe(operation: &mut Operation<'_>);
}

macro_rules! signature {
    ($($argument:ident),*) => {
        impl<H, R, $($argument: Describe),*> Signature<($($argument,)*)> for H
        where
            H: FnOnce($($argument),*) -> R,
            R: Future<Output: Describe>,
        {
            fn describe(operation: &mut Operation<'_>) {
                $($argument::describe(operation);)*
                R::Output::describe(operation);
            }
        }
    };
}

signature!();
signature!(A);
signature!(A, B);
signature!(A, B, C);
signature!(A, B, C, D);

pub(crate) struct Operation<'a> {
    json: Value,
    parameters: Vec<Value>,
    schemas: &'a mut Schemas,
    /// The responses that many routes have, by name.
    shared: &'a mut Map<String, Value>,
}

impl<'a> Operation<'a> {
    pub(super) fn new(
        json: Value,
        path: &str,
        schemas: &'a mut Schemas,
        shared: &'a mut Map<String, Value>,
    ) -> Self {
        Self { json, parameters: path_parameter(path).into_iter().collect(), schemas, shared }
    }

    pub(crate) fn parameter(&mut self, parameter: Value) {
        self.parameters.push(parameter);
    }

    /// Adds the fields of `T` as query parameters.
    pub(crate) fn query<T: IntoParams>(&mut self) {
        for parameter in T::into_params(|| Some(ParameterIn::Query)) {
            let mut parameter = json!(parameter);
            // An `Option` can be left out of a query, but cannot be null there. Its type is a list such as
            // `["integer", "null"]`, of which the first stays.
            if let Some(kind) = parameter["schema"]["type"].get(0).cloned() {
                parameter["schema"]["type"] = kind;
            }
            self.parameters.push(parameter);
        }
    }

    /// Sets `T` as the body of the request.
    pub(crate) fn body<T: ToSchema>(&mut self, is_required: bool) {
        let schema = self.schemas.add::<T>(Direction::Request);
        self.json["requestBody"] =
            json!({"required": is_required, "content": {"application/json": {"schema": schema}}});
    }

    /// Returns a reference to the schema of `T`, for a response.
    pub(crate) fn schema<T: ToSchema>(&mut self) -> Value {
        self.schemas.add::<T>(Direction::Response)
    }

    /// Sets the response with this status, and returns it so that the caller can add headers.
    pub(crate) fn response(&mut self, status: u16, about: &str, media: &str, schema: Value) -> &mut Value {
        let response = &mut self.json["responses"][status.to_string()];
        *response = json!({"description": about, "content": {media: {"schema": schema}}});
        response
    }

    /// Sets a response that is the same for all routes with this status. The document has it once.
    pub(crate) fn shared_response(&mut self, status: u16, response: Value) {
        let name = format!("Error{status}");
        self.json["responses"][status.to_string()] =
            json!({"$ref": format!("#/components/responses/{name}")});
        self.shared.insert(name, response);
    }

    pub(super) fn into_json(mut self) -> Value {
        if !self.parameters.is_empty() {
            self.json["parameters"] = self.parameters.into();
        }
        self.json
    }
}

/// Describes the parameter in a path, by the collection that it selects from. A path has at most one.
fn path_parameter(path: &str) -> Option<Value> {
    let (collection, rest) = path.split_once("/{")?;
    let (name, _) = rest.split_once('}')?;
    let text = |example: &str| json!({"type": "string", "minLength": 1, "examples": [example]});
    let number = json!({"type": "integer", "minimum": 0});
    let (about, schema) = match collection.trim_start_matches("/api/v1") {
        "/livez" => ("The name of a check.", text("local_read")),
        "/readyz" => ("The name of a check.", text("member")),
        "/leases" => ("The name of the lease: 1 to 1024 bytes. Write a `/` as `%2F`.", text("hedger")),
        "/elections" => ("The key of the election: 1 to 1024 bytes. Write a `/` as `%2F`.", text("leader")),
        "/orders" => ("The `order_id` or the `client_order_id`.", text("1819")),
        "/trading" | "/kill-switches" | "/modes" => (
            "`all`, `venue:NAME`, `account:NAME`, `strategy:NAME`, `trader:NAME` or `symbol:NAME`.",
            text("strategy:mm"),
        ),
        "/breakers" | "/venues" => ("The name of the venue.", text("sim")),
        "/users" => ("The name of the user.", text("bot-1")),
        "/findings" => ("The id of the finding.", number),
        "/tokens" => ("The id of the access token.", number),
        "/members" => ("The id of the node.", number),
        _ => unreachable!("{path} has a parameter without a description"),
    };
    Some(json!({"name": name, "in": "path", "required": true, "description": about, "schema": schema}))
}

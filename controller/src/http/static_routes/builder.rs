//! Builds a static route from its handlers, so that its methods, their access rules and the `Allow` header cannot disagree.

use std::sync::Arc;

use axum::extract::State as Shared;
use axum::handler::Handler;
use axum::http::Uri;
use axum::routing::MethodRouter;

use super::Access;
use crate::http::HttpSettings;
use crate::http::middleware::{HttpRequest, HttpResult, RequestContext, with_context};
use crate::http::problem::{ApiError, StatusTable};

/// A path and its handlers.
#[derive(Default)]
pub(in crate::http) struct StaticRoute {
    pub(in crate::http) path: &'static str,
    /// The supported methods, with their access rules. The handlers enforce those.
    pub(in crate::http) methods: Vec<(&'static str, Access)>,
    router: MethodRouter<Arc<HttpSettings>>,
    allow: String,
    has_resource_statuses: bool,
}

pub(super) fn at(path: &'static str) -> StaticRoute {
    StaticRoute { path, ..StaticRoute::default() }
}

pub(super) fn public<T: 'static>(
    path: &'static str,
    summary: &'static str,
    content_type: &'static str,
    handler: impl Handler<T, Arc<HttpSettings>>,
) -> StaticRoute {
    at(path).page(Access::Public { summary, content_type }, handler).head()
}

/// Defines the functions that add a method whose handler runs in a [`RequestContext`].
macro_rules! methods {
    ($($method:ident),+) => {$(
        pub(super) fn $method<F>(self, access: Access, handler: fn(RequestContext, HttpRequest) -> F) -> Self
        where
            F: Future<Output = HttpResult> + Send + 'static,
        {
            let has_resource_statuses = self.has_resource_statuses;
            let serve = move |Shared(settings): Shared<Arc<HttpSettings>>, request: HttpRequest| async move {
                let statuses = if has_resource_statuses { settings.statuses } else { StatusTable::Spec };
                with_context(&settings, statuses, None, request, handler).await
            };
            StaticRoute { router: self.router.$method(serve), ..self }.declare(stringify!($method), access)
        }
    )+};
}

impl StaticRoute {
    methods!(get, post, put, delete);

    /// Adds a GET that has no request id, metrics or journal.
    pub(super) fn page<T: 'static>(
        self,
        access: Access,
        handler: impl Handler<T, Arc<HttpSettings>>,
    ) -> Self {
        StaticRoute { router: self.router.get(handler), ..self }.declare("get", access)
    }

    /// Lists HEAD, which the handler of GET answers, in the `Allow` header. Call it after the methods.
    pub(super) fn head(self) -> Self {
        StaticRoute { allow: self.allow + ", HEAD", ..self }
    }

    /// Makes the following methods refuse with the status codes of resource routes, instead of the standard ones.
    pub(super) fn with_resource_statuses(self) -> Self {
        StaticRoute { has_resource_statuses: true, ..self }
    }

    fn declare(mut self, method: &'static str, access: Access) -> Self {
        self.methods.push((method, access));
        self.allow = Vec::from_iter(self.methods.iter().map(|(method, _)| method.to_uppercase())).join(", ");
        self
    }

    /// Returns the handlers, with a problem response for all other methods.
    pub(in crate::http) fn router(&'static self) -> MethodRouter<Arc<HttpSettings>> {
        self.router.clone().fallback(move |uri: Uri| async move {
            ApiError::MethodNotAllowed(&self.allow).into_response(uri.path(), StatusTable::default())
        })
    }
}

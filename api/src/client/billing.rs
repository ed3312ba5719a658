//! Prices and statements.

use super::cluster::Download;
use super::{Client, ClientError};
use crate::billing::{self, CloseMonth, CurrentPrices, ExportFormat, Month, Statement};

impl Client {
    /// Returns the prices that are in effect.
    pub async fn prices(&self) -> Result<CurrentPrices, ClientError> {
        self.get_with_query(billing::PRICES, &()).await
    }

    /// Returns the statement of a tenant for its administrators, or that of all tenants for operators. The month defaults to the
    /// current one. `group_by` is `workspace`, `tenant`, `item` or `label:KEY`.
    pub async fn statement(
        &self,
        tenant: Option<&str>,
        month: Option<Month>,
        group_by: &str,
    ) -> Result<Statement, ClientError> {
        self.get_with_query(&statement_path(tenant, month), &[("groupBy", group_by)]).await
    }

    /// Starts the download of such a statement's lines.
    pub async fn statement_lines(
        &self,
        tenant: Option<&str>,
        month: Option<Month>,
        format: ExportFormat,
    ) -> Result<Download, ClientError> {
        let url = format!("{}{}/lines", self.base_url(), statement_path(tenant, month));
        self.start_download(self.request(reqwest::Method::GET, &url).query(&[("format", format)]), url).await
    }

    /// Closes a month that is held, and all months before it. For operators.
    pub async fn close_month(&self, month: Month, request: CloseMonth) -> Result<(), ClientError> {
        let url = format!("{}{}", self.base_url(), billing::CLOSE.replace("{month}", &month.to_string()));
        self.send(reqwest::Method::POST, &url, Some(&serde_json::json!(request)), None).await.map(drop)
    }
}

fn statement_path(tenant: Option<&str>, month: Option<Month>) -> String {
    let path = tenant.map_or_else(
        || billing::STATEMENT.to_owned(),
        |tenant| billing::TENANT_STATEMENT.replace("{tenant}", tenant),
    );
    path.replace("{month}", &month.map_or_else(|| "current".to_owned(), |month| month.to_string()))
}

mod addresses;
mod host_addresses;
mod networks;

mod lifecycle;
mod restore;

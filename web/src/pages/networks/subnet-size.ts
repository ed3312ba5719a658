// The number of addresses in an IPv4 subnet.

/** The first and the last address of a subnet are reserved. */
export const usableAddresses = (prefix: number) => 2 ** (32 - prefix) - 2;

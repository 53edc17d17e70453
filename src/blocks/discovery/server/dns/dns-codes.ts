// Constants of the DNS wire format (RFC 1035, section 4, and RFC 6891 for EDNS).
export const headerBytes = 12

export const rcodes = {
  ok: 0,
  formatError: 1,
  serverFailure: 2,
  nameError: 3,
  notImplemented: 4,
  refused: 5,
  /** An EDNS code, whose upper bits are in the OPT record. */
  badVersion: 16,
} as const

export const recordTypes = {
  A: 1,
  NS: 2,
  CNAME: 5,
  SOA: 6,
  HINFO: 13,
  AAAA: 28,
  SRV: 33,
  OPT: 41,
  IXFR: 251,
  AXFR: 252,
  ANY: 255,
} as const

export const classes = { IN: 1, ANY: 255 } as const

export const flagBits = {
  answer: 0x8000,
  opcode: 0x7800,
  authoritative: 0x0400,
  truncated: 0x0200,
  recursionDesired: 0x0100,
} as const

/** The DO flag in an OPT record. */
export const dnssecOkBit = 0x8000
/** Marks a compression pointer, which replaces the rest of a name by its earlier offset in the packet. */
export const pointerBits = 0xc000

/** Numbers of the wire format of DNS (RFC 1035, section 4; 6891 for EDNS). */
export const headerBytes = 12

export const rcodes = {
  ok: 0,
  formatError: 1,
  serverFailure: 2,
  nameError: 3,
  notImplemented: 4,
  refused: 5,
  /** Of EDNS: its upper bits stand in the OPT record. */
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

/** Of EDNS. */
export const dnssecOkBit = 0x8000
/** In place of a label: the rest of the name is further up in the packet. */
export const pointerBits = 0xc000

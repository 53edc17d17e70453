import { classes, dnssecOkBit, flagBits, headerBytes, pointerBits, recordTypes } from './dns-codes.ts'
import type { DnsQuery } from './dns-query.ts'

/** An upper bound on one record: owner, type, class, TTL and length, then at most two names and some numbers. */
const maxRecordBytes = 1_024

/** A resource record. Without `name`, its owner is the queried name. All names must pass `fitsDns`. */
export interface DnsRecord {
  readonly name?: string | undefined
  readonly ttl: number
  readonly data: /** `hex` has 8 digits for A, and 32 for AAAA. */
    | { readonly type: 'A' | 'AAAA'; readonly hex: string }
    | { readonly type: 'CNAME' | 'NS'; readonly target: string }
    | { readonly type: 'SRV'; readonly weight: number; readonly port: number; readonly target: string }
    /** `numbers` holds serial, refresh, retry, expire and minimum. */
    | {
        readonly type: 'SOA'
        readonly server: string
        readonly mailbox: string
        readonly numbers: readonly number[]
      }
    | { readonly type: 'HINFO'; readonly cpu: string }
}

/** The offset in the header of each section's record count. */
const sections = { answers: 6, authorities: 8, additionals: 10 } as const

export interface DnsAnswerHead {
  readonly rcode: number
  readonly authoritative: boolean
  readonly truncated: boolean
}

/** Encodes a DNS response. Add records in the order of the sections. Repeated names are compressed to pointers. */
export class DnsAnswerWriter {
  readonly #query: DnsQuery
  readonly #bytes: Buffer
  readonly #end: number
  readonly #ednsOptions: Uint8Array
  readonly #maxEdnsBytes: number
  /** The offset of each name written so far. */
  #names = new Map<string, number>()
  #offset: number

  /** Reserves room for the OPT record, which carries `ednsOptions` and the server's size limit `maxEdnsBytes`. */
  constructor(query: DnsQuery, maxBytes: number, maxEdnsBytes: number, ednsOptions: Uint8Array) {
    const { bytes, labels } = query.question
    this.#query = query
    this.#ednsOptions = ednsOptions
    this.#maxEdnsBytes = maxEdnsBytes
    this.#end = maxBytes - (query.edns === undefined ? 0 : 11 + ednsOptions.byteLength)
    this.#bytes = Buffer.alloc(maxBytes + maxRecordBytes)
    this.#bytes.writeUInt16BE(query.id, 0)
    this.#bytes.writeUInt16BE(1, 4)
    this.#bytes.set(bytes, headerBytes)
    this.#offset = headerBytes + bytes.byteLength
    let at = 0
    labels.forEach((_, i) => {
      this.#names.set(labels.slice(i).join('.'), headerBytes + at)
      at += 1 + (bytes[at] as number)
    })
  }

  /** Appends a record. Returns false, and writes nothing, if it does not fit. */
  add(section: keyof typeof sections, record: DnsRecord): boolean {
    const start = this.#offset
    if (record.name === undefined) this.#number(pointerBits | headerBytes, 2)
    else this.#name(record.name)
    this.#number(recordTypes[record.data.type], 2)
    this.#number(classes.IN, 2)
    this.#number(record.ttl, 4)
    const lengthAt = this.#offset
    this.#offset += 2
    this.#data(record.data)
    if (this.#offset > this.#end) {
      this.#names = new Map([...this.#names].filter(([, at]) => at < start))
      this.#offset = start
      return false
    }
    this.#bytes.writeUInt16BE(this.#offset - lengthAt - 2, lengthAt)
    this.#count(section)
    return true
  }

  finish({ rcode, authoritative, truncated }: DnsAnswerHead): Uint8Array {
    const { edns, recursionDesired } = this.#query
    const flags =
      flagBits.answer |
      (authoritative ? flagBits.authoritative : 0) |
      (truncated ? flagBits.truncated : 0) |
      (recursionDesired ? flagBits.recursionDesired : 0)
    this.#bytes.writeUInt16BE(flags | (rcode & 0xf), 2)
    if (edns !== undefined) {
      this.#number(0, 1)
      this.#number(recordTypes.OPT, 2)
      this.#number(this.#maxEdnsBytes, 2)
      this.#number(rcode >> 4, 1)
      this.#number(0, 1)
      this.#number(edns.dnssecOk ? dnssecOkBit : 0, 2)
      this.#number(this.#ednsOptions.byteLength, 2)
      this.#bytes.set(this.#ednsOptions, this.#offset)
      this.#offset += this.#ednsOptions.byteLength
      this.#count('additionals')
    }
    return this.#bytes.subarray(0, this.#offset)
  }

  #data(data: DnsRecord['data']): void {
    switch (data.type) {
      case 'A':
      case 'AAAA':
        this.#offset += this.#bytes.write(data.hex, this.#offset, 'hex')
        return
      case 'CNAME':
      case 'NS':
        this.#name(data.target)
        return
      case 'SRV':
        this.#number(1, 2)
        this.#number(data.weight, 2)
        this.#number(data.port, 2)
        // RFC 2782 forbids compressing the target.
        this.#name(data.target, { isWhole: true })
        return
      case 'SOA':
        this.#name(data.server)
        this.#name(data.mailbox)
        for (const number of data.numbers) this.#number(number, 4)
        return
      case 'HINFO':
        this.#number(data.cpu.length, 1)
        this.#offset += this.#bytes.write(data.cpu, this.#offset, 'latin1')
        this.#number(0, 1)
    }
  }

  #name(name: string, { isWhole = false } = {}): void {
    for (let rest = name; rest !== ''; rest = rest.slice(rest.indexOf('.') + 1)) {
      const known = this.#names.get(rest)
      if (known !== undefined && !isWhole) return this.#number(pointerBits | known, 2)
      if (known === undefined && this.#offset < 0x4000) this.#names.set(rest, this.#offset)
      const [label = ''] = rest.split('.', 1)
      this.#number(label.length, 1)
      this.#offset += this.#bytes.write(label, this.#offset, 'latin1')
      if (label === rest) break
    }
    this.#number(0, 1)
  }

  #number(value: number, bytes: 1 | 2 | 4): void {
    this.#offset = this.#bytes.writeUIntBE(value, this.#offset, bytes)
  }

  #count(section: keyof typeof sections): void {
    const at = sections[section]
    this.#bytes.writeUInt16BE(this.#bytes.readUInt16BE(at) + 1, at)
  }
}

/** A header-only response, for a packet that has a header but is not a valid query. */
export function bareAnswer(packet: Buffer, rcode: number): Uint8Array {
  const reply = Buffer.alloc(headerBytes)
  const echoedFlags = packet.readUInt16BE(2) & (flagBits.opcode | flagBits.recursionDesired)
  reply.writeUInt16BE(packet.readUInt16BE(0), 0)
  reply.writeUInt16BE(flagBits.answer | echoedFlags | rcode, 2)
  return reply
}

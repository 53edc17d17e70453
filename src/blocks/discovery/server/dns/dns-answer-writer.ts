import { classes, dnssecOkBit, flagBits, headerBytes, pointerBits, recordTypes } from './dns-codes.ts'
import type { DnsQuery } from './dns-query.ts'

/** An upper bound on one record: owner, type, class, TTL and length, then at most two names and some numbers. */
const maxRecordBytes = 1_024
/** The size of an OPT record without its options. */
const optRecordBytes = 11
/** A compression pointer has 14 bits for its offset. */
const maxPointerOffset = 0x3fff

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
  readonly #maxOffset: number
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
    this.#maxOffset = maxBytes - (query.edns === undefined ? 0 : optRecordBytes + ednsOptions.byteLength)
    this.#bytes = Buffer.alloc(maxBytes + maxRecordBytes)
    this.#bytes.writeUInt16BE(query.id, 0)
    this.#bytes.writeUInt16BE(1, 4) // One question.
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
    if (record.name === undefined) this.#writeUint(pointerBits | headerBytes, 2)
    else this.#writeName(record.name)
    this.#writeUint(recordTypes[record.data.type], 2)
    this.#writeUint(classes.IN, 2)
    this.#writeUint(record.ttl, 4)
    const lengthAt = this.#offset
    this.#offset += 2
    this.#writeData(record.data)
    if (this.#offset > this.#maxOffset) {
      this.#names = new Map([...this.#names].filter(([, at]) => at < start))
      this.#offset = start
      return false
    }
    this.#bytes.writeUInt16BE(this.#offset - lengthAt - 2, lengthAt)
    this.#countRecord(section)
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
      // The OPT record: root name, type, size limit, upper bits of the code, version, flags, and options.
      this.#writeUint(0, 1)
      this.#writeUint(recordTypes.OPT, 2)
      this.#writeUint(this.#maxEdnsBytes, 2)
      this.#writeUint(rcode >> 4, 1)
      this.#writeUint(0, 1)
      this.#writeUint(edns.dnssecOk ? dnssecOkBit : 0, 2)
      this.#writeUint(this.#ednsOptions.byteLength, 2)
      this.#bytes.set(this.#ednsOptions, this.#offset)
      this.#offset += this.#ednsOptions.byteLength
      this.#countRecord('additionals')
    }
    return this.#bytes.subarray(0, this.#offset)
  }

  #writeData(data: DnsRecord['data']): void {
    switch (data.type) {
      case 'A':
      case 'AAAA':
        this.#offset += this.#bytes.write(data.hex, this.#offset, 'hex')
        return
      case 'CNAME':
      case 'NS':
        this.#writeName(data.target)
        return
      case 'SRV':
        this.#writeUint(1, 2) // The priority, which is the same for all.
        this.#writeUint(data.weight, 2)
        this.#writeUint(data.port, 2)
        // RFC 2782 forbids compressing the target.
        this.#writeName(data.target, { isUncompressed: true })
        return
      case 'SOA':
        this.#writeName(data.server)
        this.#writeName(data.mailbox)
        for (const number of data.numbers) this.#writeUint(number, 4)
        return
      case 'HINFO':
        this.#writeUint(data.cpu.length, 1)
        this.#offset += this.#bytes.write(data.cpu, this.#offset, 'latin1')
        this.#writeUint(0, 1)
    }
  }

  #writeName(name: string, { isUncompressed = false } = {}): void {
    for (let rest = name; rest !== ''; rest = rest.slice(rest.indexOf('.') + 1)) {
      const known = this.#names.get(rest)
      if (known !== undefined && !isUncompressed) return this.#writeUint(pointerBits | known, 2)
      if (known === undefined && this.#offset <= maxPointerOffset) this.#names.set(rest, this.#offset)
      const [label = ''] = rest.split('.', 1)
      this.#writeUint(label.length, 1)
      this.#offset += this.#bytes.write(label, this.#offset, 'latin1')
      if (label === rest) break
    }
    this.#writeUint(0, 1)
  }

  #writeUint(value: number, bytes: 1 | 2 | 4): void {
    this.#offset = this.#bytes.writeUIntBE(value, this.#offset, bytes)
  }

  #countRecord(section: keyof typeof sections): void {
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

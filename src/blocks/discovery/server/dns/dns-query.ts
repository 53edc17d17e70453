import { dnssecOkBit, flagBits, headerBytes, pointerBits, rcodes, recordTypes } from './dns-codes.ts'

const maxLabelBytes = 63
const maxNameBytes = 255

export interface DnsQuery {
  readonly id: number
  readonly recursionDesired: boolean
  /** The parsed question, with its original bytes for echoing it in the answer. */
  readonly question: {
    readonly labels: readonly string[]
    readonly type: number
    readonly class: number
    readonly bytes: Uint8Array
  }
  readonly edns:
    | { readonly version: number; readonly bytesMax: number; readonly dnssecOk: boolean }
    | undefined
}

/**
 * Parses a DNS query, or returns the response code that refuses it. The packet must have a whole header: six 16-bit
 * numbers, which are the id, the flags, and the counts of questions, answers, authorities and additionals.
 */
export function readQuery(packet: Buffer): DnsQuery | number {
  const flags = packet.readUInt16BE(2)
  if ((flags & flagBits.opcode) !== 0) return rcodes.notImplemented
  if (packet.readUInt16BE(4) !== 1) return rcodes.formatError
  try {
    const { labels, end } = readQuestionName(packet)
    const question = {
      labels,
      type: packet.readUInt16BE(end),
      class: packet.readUInt16BE(end + 2),
      bytes: packet.subarray(headerBytes, end + 4),
    }
    const edns = readEdns(packet, end + 4)
    const recursionDesired = (flags & flagBits.recursionDesired) !== 0
    return { id: packet.readUInt16BE(0), recursionDesired, question, edns }
  } catch (error) {
    if (error instanceof RangeError) return rcodes.formatError
    throw error
  }
}

/** The question comes first in a packet, so its name cannot contain compression pointers. */
function readQuestionName(packet: Buffer): { readonly labels: string[]; readonly end: number } {
  const labels: string[] = []
  let at = headerBytes
  for (let length = packet.readUInt8(at); length !== 0; length = packet.readUInt8(at)) {
    const end = at + 1 + length
    if (length > maxLabelBytes || end + 1 - headerBytes > maxNameBytes)
      throw new RangeError('the DNS query has an invalid name')
    labels.push(labelText(packet.subarray(at + 1, end)))
    at = end
  }
  return { labels, end: at + 1 }
}

/** A label that contains a dot must match nothing. It becomes NUL, which no name in the registry contains. */
function labelText(bytes: Buffer): string {
  const text = bytes.toString()
  return text.includes('.') ? '\0' : text
}

/**
 * Finds and parses the OPT record (RFC 6891) after the question. A record's name is followed by its type (2 bytes),
 * class (2), TTL (4) and data length (2). OPT has its size limit in the class, and its version and flags in the TTL.
 */
function readEdns(packet: Buffer, start: number): DnsQuery['edns'] {
  const additionals = packet.readUInt16BE(10)
  const records = packet.readUInt16BE(6) + packet.readUInt16BE(8) + additionals
  let edns: DnsQuery['edns']
  let at = start
  for (let i = 0; i < records; i++) {
    const owner = at
    at = skipName(packet, at)
    if (packet.readUInt16BE(at) === recordTypes.OPT) {
      const hasRootName = at === owner + 1
      const isAdditional = i >= records - additionals
      if (edns !== undefined || !hasRootName || !isAdditional)
        throw new RangeError('the DNS query has a misplaced OPT record')
      const version = packet.readUInt8(at + 5)
      const dnssecOk = (packet.readUInt16BE(at + 6) & dnssecOkBit) !== 0
      edns = { version, bytesMax: packet.readUInt16BE(at + 2), dnssecOk }
    }
    at += 10 + packet.readUInt16BE(at + 8)
    if (at > packet.length) throw new RangeError('the DNS query has a truncated record')
  }
  return edns
}

function skipName(packet: Buffer, start: number): number {
  let at = start
  for (;;) {
    const length = packet.readUInt8(at)
    if (length === 0) return at + 1
    if (length >= pointerBits >> 8) return at + 2
    if (length > maxLabelBytes) throw new RangeError('the DNS query has an invalid label')
    at += 1 + length
  }
}

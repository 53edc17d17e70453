import { Http2Error } from './frames.ts'
import { fromHuffman } from './huffman.ts'

// HPACK, the header compression of HTTP/2 (RFC 7541). Requests may use all of it. Replies use no table, so their
// bytes are the same on every connection.

export interface Field {
  readonly name: string
  readonly value: string
  /** Whether HTTP/2 allows its characters. It is stored, so that a field from the table is not checked again. */
  readonly isValid: boolean
}

/** The size limit of the dynamic table. This is the default, which this server never changes. */
const maxTableBytes = 4_096
const fieldOverheadBytes = 32
/** No index or length needs more bits, and so sums stay exact. */
const maxIntegerShift = 21
const validName = /^:?[a-z0-9!#$%&'*+.^_`|~-]+$/
const invalidInValue = /[\0\r\n]/

/** The fields that every client knows by their index, from 1 (appendix A). `_` stands for a space. */
const staticTable: readonly Field[] = `
  :authority :method=GET :method=POST :path=/ :path=/index.html :scheme=http :scheme=https :status=200 :status=204 :status=206 :status=304
  :status=400 :status=404 :status=500 accept-charset accept-encoding=gzip,_deflate accept-language accept-ranges accept
  access-control-allow-origin age allow authorization cache-control content-disposition content-encoding content-language content-length
  content-location content-range content-type cookie date etag expect expires from host if-match if-modified-since if-none-match if-range
  if-unmodified-since last-modified link location max-forwards proxy-authenticate proxy-authorization range referer refresh retry-after server
  set-cookie strict-transport-security transfer-encoding user-agent vary via www-authenticate`
  .trim()
  .split(/\s+/)
  .map((entry) => {
    const [name = '', value = ''] = entry.split('=')
    return fieldOf(name, value.replace('_', ' '))
  })

/** Reads the header blocks of one connection, in their order. */
export class HeaderDecoder {
  readonly #maxListBytes: number
  /** The dynamic table, with the newest entry last. */
  readonly #table: Field[] = []
  #tableBytes = 0
  #maxTableBytes = maxTableBytes
  #block: Buffer = Buffer.alloc(0)
  #at = 0

  constructor(maxListBytes: number) {
    this.#maxListBytes = maxListBytes
  }

  // Decodes a block's fields, or returns `undefined` if the list is too large. Even then it reads to the end, to keep
  // the
  // table in step with the client's. Throws an `Http2Error`.
  decode(block: Buffer): Field[] | undefined {
    this.#block = block
    this.#at = 0
    // A block may begin with updates of the table's size, whose first bits are 001.
    while (((block[this.#at] ?? 0) & 0xe0) === 0x20) this.#resize(this.#integer(0x1f))
    const fields: Field[] = []
    let bytes = 0
    while (this.#at < block.length) {
      const field = this.#field(block[this.#at] as number)
      bytes += bytesOf(field)
      if (bytes <= this.#maxListBytes) fields.push(field)
    }
    return bytes <= this.#maxListBytes ? fields : undefined
  }

  // Reads a field. Its first bits are 1 for an index, 01 for a literal to add to the table, 000 for another literal.
  #field(first: number): Field {
    if (first >= 0x80) return this.#lookUp(this.#integer(0x7f))
    const isAddedToTable = first >= 0x40
    if (!isAddedToTable && first >= 0x20)
      throw new Http2Error('compression', 'an HPACK table size update follows a header field')
    const index = this.#integer(isAddedToTable ? 0x3f : 0x0f)
    const field = fieldOf(index === 0 ? this.#text() : this.#lookUp(index).name, this.#text())
    if (isAddedToTable) {
      this.#table.push(field)
      this.#tableBytes += bytesOf(field)
      this.#evict()
    }
    return field
  }

  #lookUp(index: number): Field {
    const age = index - staticTable.length
    const field = age > 0 ? this.#table[this.#table.length - age] : staticTable[index - 1]
    if (field === undefined) throw new Http2Error('compression', `the HPACK table has no entry ${index}`)
    return field
  }

  #resize(bytes: number): void {
    if (bytes > maxTableBytes) {
      const text = `the HPACK table was resized to ${bytes} bytes, but the limit is ${maxTableBytes}`
      throw new Http2Error('compression', text)
    }
    this.#maxTableBytes = bytes
    this.#evict()
  }

  #evict(): void {
    while (this.#tableBytes > this.#maxTableBytes) this.#tableBytes -= bytesOf(this.#table.shift() as Field)
  }

  /** Reads an integer that begins in the bits of `mask`, and continues in groups of 7 bits if those are all set. */
  #integer(mask: number): number {
    let value = this.#byte() & mask
    if (value < mask) return value
    for (let shift = 0; shift <= maxIntegerShift; shift += 7) {
      const byte = this.#byte()
      value += (byte & 0x7f) << shift
      if (byte < 0x80) return value
    }
    throw new Http2Error('compression', 'an integer in an HTTP/2 header block is too long')
  }

  #byte(): number {
    const byte = this.#block[this.#at++]
    if (byte === undefined) throw cutShort()
    return byte
  }

  #text(): string {
    const block = this.#block
    const isHuffman = (block[this.#at] ?? 0) >= 0x80
    const length = this.#integer(0x7f)
    const start = this.#at
    this.#at += length
    if (this.#at > block.length) throw cutShort()
    return isHuffman ? fromHuffman(block, start, this.#at) : block.toString('latin1', start, this.#at)
  }
}

/** Encodes a block of headers whose names and values are ASCII. */
export function encodeHeaders(fields: Readonly<Record<string, string>>): Buffer {
  const encoded = Object.entries(fields).map(([name, value]) => `\0${literal(name)}${literal(value)}`)
  return Buffer.from(encoded.join(''), 'latin1')
}

/** Prefixes a text with its length, in the integer form that `#integer` reads. */
function literal(text: string): string {
  if (text.length < 0x7f) return String.fromCharCode(text.length) + text
  const length = [0x7f]
  let rest = text.length - 0x7f
  for (; rest >= 0x80; rest >>= 7) length.push(0x80 | (rest & 0x7f))
  return String.fromCharCode(...length, rest) + text
}

function fieldOf(name: string, value: string): Field {
  return { name, value, isValid: validName.test(name) && !invalidInValue.test(value) }
}

function bytesOf({ name, value }: Field): number {
  return name.length + value.length + fieldOverheadBytes
}

function cutShort(): Http2Error {
  return new Http2Error('compression', 'an HTTP/2 header block is truncated')
}

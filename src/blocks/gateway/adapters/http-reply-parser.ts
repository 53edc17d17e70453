/** The head of a reply. */
export interface ReplyHead {
  readonly statusCode: number
  /** Decoded as Latin-1, like the headers. */
  readonly statusMessage: string
  /** Alternating names and values. */
  readonly rawHeaders: readonly string[]
  /** True if the body is chunked, so that trailers may follow it. */
  readonly isChunked: boolean
}

/** Called in this order: `informed`*, then `switched`, or `replied`, `body`* and `completed`. */
export interface ReplyListener {
  /** An informational (1xx) reply before the final one. */
  informed(reply: ReplyHead): void
  /** A valid 101 reply. The bytes that follow are not HTTP. */
  switched(reply: ReplyHead): void
  replied(reply: ReplyHead): void
  /** `bytes` is valid only during this call. `isLast` means that `completed` follows at once. */
  body(bytes: Buffer, isLast: boolean): void
  /** `trailers` holds alternating names and values. */
  completed(trailers: readonly string[]): void
}

/** A reply that is invalid, too large or too late. The code has the style of Node's own errors. */
export class ReplyError extends Error {
  readonly code: string

  constructor(code: string, message: string) {
    super(message)
    this.code = code
  }
}

type State = 'head' | 'length' | 'until-close' | 'chunk-size' | 'chunk' | 'chunk-end' | 'trailers' | 'over'

const headEnd = Buffer.from('\r\n\r\n')
const tokenPattern = /^[!#$%&'*+\-.^_`|~\w]+$/
const statusLinePattern = /^HTTP\/(?:1\.[01]|2\.0) [1-9]\d\d(?: .*)?$/
/** Matches what a head must not contain: control characters, and a CR or LF on its own. */
const forbiddenPattern = /[\0-\x08\x0b\x0c\x0e-\x1f\x7f]|\r(?!\n)|(?<!\r)\n/
const chunkSizePattern =
  /^([\da-f]{1,12})(?:;[!#$%&'*+\-.^_`|~\w]+(?:=(?:[!#$%&'*+\-.^_`|~\w]+|"[\t !#-[\]-~\x80-\xff]*"))?)*$/i
const framingPattern = /^(content-length|transfer-encoding)$/i
const maxChunkLineBytes = 16 * 1024
const noFields: readonly string[] = []

/**
 * Parses the HTTP/1.1 replies on one connection, without doing I/O. It is as strict as Node's own parser: if two
 * recipients disagreed on where a reply ends, one client could get another's reply (RFC 9112, 11.1).
 */
export class ReplyParser {
  readonly #maxHeadBytes: number
  #listener: ReplyListener | undefined
  #method = ''
  #state: State = 'over'
  /** The bytes of the body, or of the current chunk, that are still to come. */
  #bytesLeft = 0
  /** The start of a head or line whose end has not arrived. */
  #partial = ''
  #trailers: string[] = []
  #trailerBytes = 0
  #persists = false
  #maxIdleMs = Number.POSITIVE_INFINITY
  #hasSwitched = false

  constructor(maxHeadBytes: number) {
    this.#maxHeadBytes = maxHeadBytes
  }

  /** True if the whole reply has been read, or no request is pending. */
  get isOver(): boolean {
    return this.#state === 'over'
  }

  /** Whether the last reply allows the connection to be reused. */
  get persists(): boolean {
    return this.#persists
  }

  /** The keep-alive timeout that the last reply announced. */
  get maxIdleMs(): number {
    return this.#maxIdleMs
  }

  /** True once the connection has switched to another protocol. */
  get hasSwitched(): boolean {
    return this.#hasSwitched
  }

  /** Prepares to read the reply to a request with this method. */
  begin(method: string, listener: ReplyListener): void {
    this.#method = method
    this.#listener = listener
    this.#state = 'head'
    this.#partial = ''
  }

  /** Stops parsing, and delivers no more events. */
  stop(): void {
    this.#listener = undefined
    this.#state = 'over'
    this.#persists = false
  }

  /** Returns how many of the bytes belong to the reply. Throws a {@link ReplyError}. */
  read(bytes: Buffer): number {
    let at = 0
    while (at < bytes.length && this.#state !== 'over') at = this.#step(bytes, at)
    return at
  }

  /** Call this when the connection has ended. Returns false if the reply is incomplete. */
  end(): boolean {
    if (this.#state === 'until-close') this.#complete(noFields)
    return this.#state === 'over'
  }

  #step(bytes: Buffer, at: number): number {
    switch (this.#state) {
      case 'head':
        return this.#readHead(bytes, at)
      case 'length':
      case 'chunk':
        return this.#readBody(bytes, at)
      case 'until-close':
        this.#listener?.body(at === 0 ? bytes : bytes.subarray(at), false)
        return bytes.length
      default:
        return this.#readLine(bytes, at)
    }
  }

  #readHead(bytes: Buffer, at: number): number {
    if (this.#partial !== '') return this.#continueHead(bytes, at)
    const end = bytes.indexOf(headEnd, at)
    if (end < 0) {
      this.#hold(bytes.toString('latin1', at, bytes.length))
      return bytes.length
    }
    this.#takeHead(bytes.toString('latin1', at, end))
    return end + headEnd.length
  }

  /** Continues a head that arrives in several pieces. */
  #continueHead(bytes: Buffer, at: number): number {
    const before = this.#partial
    const text = before + bytes.toString('latin1', at, Math.min(bytes.length, at + this.#maxHeadBytes + 4))
    const end = text.indexOf('\r\n\r\n', Math.max(0, before.length - 3))
    if (end < 0) {
      this.#hold(text)
      return bytes.length
    }
    this.#partial = ''
    this.#takeHead(text.slice(0, end))
    return at + end + headEnd.length - before.length
  }

  /** Keeps an incomplete head. Refuses one that can no longer be valid now, since its sender may be waiting. */
  #hold(text: string): void {
    if (text.length > this.#maxHeadBytes) throw this.#overflow()
    const start = 'HTTP/'
    if (!text.startsWith(start.slice(0, text.length)))
      throw new ReplyError('HPE_INVALID_CONSTANT', 'the response is not HTTP')
    for (let at = text.indexOf('\n', this.#partial.length); at >= 0; at = text.indexOf('\n', at + 1))
      if (text[at - 1] !== '\r')
        throw new ReplyError('HPE_CR_EXPECTED', 'a line of the response ends without CR')
    this.#partial = text
  }

  #overflow(): ReplyError {
    return new ReplyError('HPE_HEADER_OVERFLOW', `the response headers exceed ${this.#maxHeadBytes} bytes`)
  }

  #takeHead(text: string): void {
    if (text.length > this.#maxHeadBytes) throw this.#overflow()
    if (forbiddenPattern.test(text))
      throw new ReplyError('HPE_INVALID_HEADER_TOKEN', 'the response headers contain a control character')
    const lineEnd = text.indexOf('\r\n')
    const line = lineEnd < 0 ? text : text.slice(0, lineEnd)
    if (!statusLinePattern.test(line))
      throw new ReplyError(
        'HPE_INVALID_STATUS',
        `the response has an invalid status line: ${JSON.stringify(line.slice(0, 80))}`,
      )
    const rawHeaders = lineEnd < 0 ? [] : fieldsOf(text, lineEnd + 2)
    // The status line has fixed columns, as in `HTTP/1.1 200 OK`.
    this.#frame(!line.startsWith('HTTP/1.0'), Number(line.slice(9, 12)), line.slice(13), rawHeaders)
  }

  /** Determines where the body ends (RFC 9112, 6.3), and delivers the head. */
  #frame(
    persistsByDefault: boolean,
    statusCode: number,
    statusMessage: string,
    rawHeaders: readonly string[],
  ): void {
    const framing = framingOf(rawHeaders)
    const { length, isChunked } = framing
    const head = { statusCode, statusMessage, rawHeaders, isChunked }
    if (statusCode === 101) {
      if (!framing.upgrades)
        throw new ReplyError('HPE_UPGRADE', 'status 101 came without Connection: Upgrade')
      this.#state = 'over'
      this.#hasSwitched = true
      this.#listener?.switched(head)
      return
    }
    const persists = !framing.closes && (persistsByDefault || framing.keeps)
    if (statusCode < 200) {
      if (!persists)
        throw new ReplyError(
          'HPE_CLOSED_CONNECTION',
          `the interim response ${statusCode} closes the connection before the final response`,
        )
      this.#listener?.informed(head)
      return
    }
    this.#persists = persists
    this.#maxIdleMs = framing.maxIdleMs
    const hasNoBody = this.#method === 'HEAD' || statusCode === 204 || statusCode === 304
    if (hasNoBody || length === 0) this.#bytesLeft = 0
    else if (isChunked) this.#state = 'chunk-size'
    else if (length === undefined) {
      this.#state = 'until-close'
      this.#persists = false
    } else {
      this.#state = 'length'
      this.#bytesLeft = length
    }
    this.#listener?.replied(head)
    // The state is still `head` only if the reply has no body.
    if (this.#state === 'head') this.#complete(noFields)
  }

  #readBody(bytes: Buffer, at: number): number {
    const end = Math.min(bytes.length, at + this.#bytesLeft)
    this.#bytesLeft -= end - at
    const isLast = this.#bytesLeft === 0 && this.#state === 'length'
    if (this.#bytesLeft === 0 && !isLast) this.#state = 'chunk-end'
    this.#listener?.body(at === 0 && end === bytes.length ? bytes : bytes.subarray(at, end), isLast)
    if (isLast) this.#complete(noFields)
    return end
  }

  /** Reads a chunk's size line, its closing line, or a trailer. */
  #readLine(bytes: Buffer, at: number): number {
    const newline = bytes.indexOf(0x0a, at)
    const end = newline < 0 ? bytes.length : newline + 1
    const max = this.#state === 'trailers' ? this.#maxHeadBytes - this.#trailerBytes : maxChunkLineBytes
    const line = this.#partial + bytes.toString('latin1', at, Math.min(end, at + max + 1))
    if (line.length > max)
      throw new ReplyError(
        'HPE_HEADER_OVERFLOW',
        `a chunk header or trailer of the response is over ${max} bytes`,
      )
    if (newline < 0) {
      this.#partial = line
      return end
    }
    this.#partial = ''
    if (!line.endsWith('\r\n') || forbiddenPattern.test(line))
      throw new ReplyError(
        'HPE_CR_EXPECTED',
        'a chunk header or trailer of the response has a control character',
      )
    this.#takeLine(line.slice(0, -2))
    return end
  }

  #takeLine(line: string): void {
    if (this.#state === 'trailers') {
      if (line === '') return this.#complete(this.#trailers)
      this.#trailerBytes += line.length + '\r\n'.length
      const fields = fieldsOf(line, 0)
      if (framingPattern.test(fields[0] as string))
        throw new ReplyError('HPE_UNEXPECTED_CONTENT_LENGTH', 'the response declares its length in a trailer')
      this.#trailers.push(...fields)
      return
    }
    if (this.#state === 'chunk-end') {
      if (line !== '') throw new ReplyError('HPE_STRICT', 'a response chunk is longer than its declared size')
      this.#state = 'chunk-size'
      return
    }
    const size = chunkSizePattern.exec(line)?.[1]
    if (size === undefined)
      throw new ReplyError(
        'HPE_INVALID_CHUNK_SIZE',
        `the response has an invalid chunk size: ${line.slice(0, 80)}`,
      )
    this.#bytesLeft = Number.parseInt(size, 16)
    this.#state = this.#bytesLeft === 0 ? 'trailers' : 'chunk'
    this.#trailers = []
    this.#trailerBytes = 0
  }

  #complete(trailers: readonly string[]): void {
    const listener = this.#listener
    this.#listener = undefined
    this.#state = 'over'
    listener?.completed(trailers)
  }
}

/** Parses the header lines from offset `at` into alternating names and values. */
function fieldsOf(text: string, at: number): string[] {
  const fields: string[] = []
  for (let start = at; start < text.length;) {
    const lineEnd = text.indexOf('\r\n', start)
    const end = lineEnd < 0 ? text.length : lineEnd
    const colon = text.indexOf(':', start)
    const name = text.slice(start, colon)
    if (colon < 0 || colon > end || !tokenPattern.test(name))
      throw new ReplyError(
        'HPE_INVALID_HEADER_TOKEN',
        `the response has an invalid header: ${JSON.stringify(text.slice(start, Math.min(end, start + 80)))}`,
      )
    fields.push(name, trimmed(text, colon + 1, end))
    start = end + 2
  }
  return fields
}

/** Strips spaces and tabs. `trim` would strip more, such as the no-break space. */
function trimmed(text: string, from: number, to: number): string {
  let start = from
  let end = to
  while (start < end && isBlank(text.charCodeAt(start))) start += 1
  while (end > start && isBlank(text.charCodeAt(end - 1))) end -= 1
  return text.slice(start, end)
}

function isBlank(code: number): boolean {
  return code === 0x20 || code === 0x09
}

interface Framing {
  length: number | undefined
  isChunked: boolean
  /** This and the next two say whether `Connection` lists `close`, `keep-alive` and `upgrade`. */
  closes: boolean
  keeps: boolean
  upgrades: boolean
  maxIdleMs: number
}

function framingOf(fields: readonly string[]): Framing {
  const framing: Framing = {
    length: undefined,
    isChunked: false,
    closes: false,
    keeps: false,
    upgrades: false,
    maxIdleMs: Number.POSITIVE_INFINITY,
  }
  let offersUpgrade = false
  for (let i = 0; i < fields.length; i += 2) {
    const name = fields[i] as string
    // Switch on the length first, which rules out most fields cheaply.
    switch (name.length) {
      case 'upgrade'.length:
        if (name.toLowerCase() === 'upgrade') offersUpgrade = true
        break
      // `keep-alive` has the same length.
      case 'connection'.length:
        readConnection(name.toLowerCase(), fields[i + 1] as string, framing)
        break
      case 'content-length'.length:
        if (name.toLowerCase() === 'content-length')
          framing.length = lengthFrom(fields[i + 1] as string, framing.length)
        break
      case 'transfer-encoding'.length:
        if (name.toLowerCase() === 'transfer-encoding') framing.isChunked = isChunked(fields[i + 1] as string)
        break
    }
  }
  if (framing.isChunked && framing.length !== undefined)
    throw new ReplyError(
      'HPE_INVALID_TRANSFER_ENCODING',
      'the response has both Content-Length and Transfer-Encoding',
    )
  framing.upgrades &&= offersUpgrade
  return framing
}

function readConnection(name: string, value: string, framing: Framing): void {
  if (name === 'keep-alive') {
    const seconds = /(?:^|[\s,])timeout=(\d{1,9})/i.exec(value)?.[1]
    if (seconds !== undefined) framing.maxIdleMs = Number(seconds) * 1_000
    return
  }
  if (name !== 'connection') return
  const tokens = value.toLowerCase()
  if (/(?:^|,)[ \t]*close[ \t]*(?:,|$)/.test(tokens)) framing.closes = true
  if (/(?:^|,)[ \t]*keep-alive[ \t]*(?:,|$)/.test(tokens)) framing.keeps = true
  if (/(?:^|,)[ \t]*upgrade[ \t]*(?:,|$)/.test(tokens)) framing.upgrades = true
}

function lengthFrom(value: string, earlier: number | undefined): number {
  if (earlier !== undefined)
    throw new ReplyError('HPE_UNEXPECTED_CONTENT_LENGTH', 'the response has more than one Content-Length')
  if (!/^\d{1,15}$/.test(value))
    throw new ReplyError(
      'HPE_INVALID_CONTENT_LENGTH',
      `the response has an invalid Content-Length: ${value.slice(0, 80)}`,
    )
  return Number(value)
}

function isChunked(value: string): true {
  if (value.toLowerCase() === 'chunked') return true
  throw new ReplyError(
    'HPE_INVALID_TRANSFER_ENCODING',
    `the response has the transfer coding ${value.slice(0, 80)}, not chunked`,
  )
}

/** The head of a reply. */
export interface ReplyHead {
  readonly statusCode: number
  /** Bytes outside ASCII as Latin-1, here and in the fields. */
  readonly statusMessage: string
  /** Names and values in turn. */
  readonly rawHeaders: readonly string[]
  /** The body comes in chunks, so that fields may follow it. */
  readonly isChunked: boolean
}

/** Called in this order: `informed`*, then `switched`, or `replied`, `body`* and `completed`. */
export interface ReplyListener {
  /** A 1xx before the reply proper. */
  informed(reply: ReplyHead): void
  /** Status 101, properly: the bytes that follow are no HTTP. */
  switched(reply: ReplyHead): void
  replied(reply: ReplyHead): void
  /** `bytes` are the caller's, and valid during this call only. `isLast`: `completed` follows at once. */
  body(bytes: Buffer, isLast: boolean): void
  /** `trailers`: names and values in turn. */
  completed(trailers: readonly string[]): void
}

/** A reply that is not HTTP/1.1, or over the bound. */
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
/** All that may not stand in a head. CR and LF are looked at apart. */
const forbiddenPattern = /[\0-\x08\x0b\x0c\x0e-\x1f\x7f]|\r(?!\n)|(?<!\r)\n/
const chunkSizePattern =
  /^([\da-f]{1,12})(?:;[!#$%&'*+\-.^_`|~\w]+(?:=(?:[!#$%&'*+\-.^_`|~\w]+|"[\t !#-[\]-~\x80-\xff]*"))?)*$/i
const framingPattern = /^(content-length|transfer-encoding)$/i
const maxChunkLineBytes = 16 * 1024
const noFields: readonly string[] = []

/**
 * Reads the replies of one connection, one after the other, as strictly as Node's own parser: where two recipients could disagree on the end of a reply,
 * one client would read the reply of another (RFC 9112, 11.1). Does no I/O.
 */
export class ReplyParser {
  readonly #maxHeadBytes: number
  #listener: ReplyListener | undefined
  #method = ''
  #state: State = 'over'
  /** Bytes of the body, or of the chunk, that are still to come. */
  #left = 0
  /** What came of a head or line whose end has not come. */
  #begun = ''
  #trailers: string[] = []
  #trailerBytes = 0
  #persists = false
  #maxIdleMs = Number.POSITIVE_INFINITY
  #hasSwitched = false

  constructor(maxHeadBytes: number) {
    this.#maxHeadBytes = maxHeadBytes
  }

  /** The whole reply has been read, or nothing is asked. */
  get isOver(): boolean {
    return this.#state === 'over'
  }

  /** After a reply: the instance keeps the connection. */
  get persists(): boolean {
    return this.#persists
  }

  /** After a reply: how long the instance says that it keeps an idle connection. */
  get maxIdleMs(): number {
    return this.#maxIdleMs
  }

  /** What follows on the connection is no HTTP. */
  get hasSwitched(): boolean {
    return this.#hasSwitched
  }

  /** A request of this method is sent: its reply is to be read. */
  begin(method: string, listener: ReplyListener): void {
    this.#method = method
    this.#listener = listener
    this.#state = 'head'
    this.#begun = ''
  }

  /** Nothing is told any more. */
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

  /** The connection has ended. False when the reply is not whole. */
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
    if (this.#begun !== '') return this.#readHeadOn(bytes, at)
    const end = bytes.indexOf(headEnd, at)
    if (end < 0) {
      this.#hold(bytes.toString('latin1', at, bytes.length))
      return bytes.length
    }
    this.#takeHead(bytes.toString('latin1', at, end))
    return end + headEnd.length
  }

  /** The head came in parts. */
  #readHeadOn(bytes: Buffer, at: number): number {
    const before = this.#begun
    const text = before + bytes.toString('latin1', at, Math.min(bytes.length, at + this.#maxHeadBytes + 4))
    const end = text.indexOf('\r\n\r\n', Math.max(0, before.length - 3))
    if (end < 0) {
      this.#hold(text)
      return bytes.length
    }
    this.#begun = ''
    this.#takeHead(text.slice(0, end))
    return at + end + headEnd.length - before.length
  }

  /** What can no longer become a head is refused now: its sender may wait for us. */
  #hold(text: string): void {
    if (text.length > this.#maxHeadBytes) throw this.#overflow()
    const start = 'HTTP/'
    if (!text.startsWith(start.slice(0, text.length)))
      throw new ReplyError('HPE_INVALID_CONSTANT', 'the response is not HTTP')
    for (let at = text.indexOf('\n', this.#begun.length); at >= 0; at = text.indexOf('\n', at + 1))
      if (text[at - 1] !== '\r')
        throw new ReplyError('HPE_CR_EXPECTED', 'a line of the response ends without CR')
    this.#begun = text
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
    this.#frame(!line.startsWith('HTTP/1.0'), Number(line.slice(9, 12)), line.slice(13), rawHeaders)
  }

  /** Where the body ends (RFC 9112, 6.3). */
  #frame(
    persistsByItself: boolean,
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
    const persists = !framing.closes && (persistsByItself || framing.keeps)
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
    if (hasNoBody || length === 0) this.#left = 0
    else if (isChunked) this.#state = 'chunk-size'
    else if (length === undefined) {
      this.#state = 'until-close'
      this.#persists = false
    } else {
      this.#state = 'length'
      this.#left = length
    }
    this.#listener?.replied(head)
    if (this.#state === 'head') this.#complete(noFields)
  }

  #readBody(bytes: Buffer, at: number): number {
    const end = Math.min(bytes.length, at + this.#left)
    this.#left -= end - at
    const isLast = this.#left === 0 && this.#state === 'length'
    if (this.#left === 0 && !isLast) this.#state = 'chunk-end'
    this.#listener?.body(at === 0 && end === bytes.length ? bytes : bytes.subarray(at, end), isLast)
    if (isLast) this.#complete(noFields)
    return end
  }

  /** A line between chunks or after them. */
  #readLine(bytes: Buffer, at: number): number {
    const newline = bytes.indexOf(0x0a, at)
    const end = newline < 0 ? bytes.length : newline + 1
    const max = this.#state === 'trailers' ? this.#maxHeadBytes - this.#trailerBytes : maxChunkLineBytes
    const line = this.#begun + bytes.toString('latin1', at, Math.min(end, at + max + 1))
    if (line.length > max)
      throw new ReplyError(
        'HPE_HEADER_OVERFLOW',
        `a chunk header or trailer of the response is over ${max} bytes`,
      )
    if (newline < 0) {
      this.#begun = line
      return end
    }
    this.#begun = ''
    if (!line.endsWith('\r\n') || forbiddenPattern.test(line))
      throw new ReplyError(
        'HPE_CR_EXPECTED',
        'a chunk header or trailer of the response has a control character',
      )
    this.#takeLine(line.slice(0, -2), line)
    return end
  }

  #takeLine(line: string, whole: string): void {
    if (this.#state === 'trailers') {
      if (line === '') this.#complete(this.#trailers)
      else {
        this.#trailerBytes += whole.length
        const fields = fieldsOf(line, 0)
        if (framingPattern.test(fields[0] as string))
          throw new ReplyError(
            'HPE_UNEXPECTED_CONTENT_LENGTH',
            'the response declares its length in a trailer',
          )
        this.#trailers.push(...fields)
      }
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
    this.#left = Number.parseInt(size, 16)
    this.#state = this.#left === 0 ? 'trailers' : 'chunk'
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

/** Names and values in turn, from `at` on. */
function fieldsOf(text: string, at: number): string[] {
  const fields: string[] = []
  for (let start = at; start < text.length; ) {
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

/** Without blanks and tabs around it. `trim` would take more, such as the no-break space. */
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
  /** `Connection` says so. */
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
    // Most fields differ from these by their length.
    switch (name.length) {
      case 7:
        if (name.toLowerCase() === 'upgrade') offersUpgrade = true
        break
      case 10:
        readConnection(name.toLowerCase(), fields[i + 1] as string, framing)
        break
      case 14:
        if (name.toLowerCase() === 'content-length')
          framing.length = lengthFrom(fields[i + 1] as string, framing.length)
        break
      case 17:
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

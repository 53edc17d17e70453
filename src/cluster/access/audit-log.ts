import { errorText } from '../../core/base/error-text.ts'
import { maskedText } from '../../core/base/masking.ts'
import { AlthingError } from '../../core/contracts/errors.ts'
import type { DiskFile, World } from '../../core/contracts/world.ts'
import { lastSegment } from '../../core/block/names.ts'

/** An audit log entry: who did what, from where, and with which result. It never contains secrets. */
export interface AuditEntry {
  /** The user name, or an empty string for an anonymous caller. */
  readonly who: string
  /** `host:port` of the caller. */
  readonly from: string
  /** The name of the admin operation, or of the request that was denied. */
  readonly what: string
  /** The result. `begun` is written to disk before the action runs, and `done` or `failed` afterwards. */
  readonly outcome: 'begun' | 'done' | 'failed' | 'denied'
  /** An id that links the entries for the start and the end of one action. */
  readonly action?: string
  readonly details?: unknown
}

/** An audit entry as stored in the log file. */
export interface AuditLine extends AuditEntry {
  /** When the entry was written, in Unix milliseconds by the node's clock. */
  readonly atMs: number
  readonly node: number
}

export interface AuditLogOptions {
  readonly world: Pick<World, 'clock' | 'disk' | 'logger'>
  /** The file's path on the world's disk. Rotated files are named `PATH.1`, `PATH.2` and so on. */
  readonly path: string
  /** The node's ID, written into each line. */
  readonly node: number
  /** The size at which the file is rotated. Default: 16 MiB. */
  readonly fileBytesMax?: number
  /** The number of rotated files to keep. Default: 8. */
  readonly filesMax?: number
}

/** The most entries that may wait for the disk. Further ones are rejected. */
const maxWaiting = 1_000
/** The most denials to log per second. The rest are only counted, so that a denied caller cannot fill the disk. */
const denialsPerSecond = 10
/** {@link AuditLog.tail} reads at most this much of each file. */
const maxTailBytes = 1024 * 1024

/**
 * A node's audit log: an append-only file of JSON lines, rotated when full. An admin operation is logged
 * before it runs, and is rejected if the entry cannot be written.
 */
export class AuditLog {
  readonly #world: AuditLogOptions['world']
  readonly #path: string
  readonly #node: number
  readonly #maxFileBytes: number
  readonly #maxFiles: number
  #file: DiskFile | undefined
  #size = 0
  #lastWrite: Promise<void> = Promise.resolve()
  #waiting = 0
  #failure: AlthingError | undefined
  #secondStartMs = Number.NEGATIVE_INFINITY
  #denialsThisSecond = 0
  #unloggedDenials = 0
  #actions = 0

  constructor(options: AuditLogOptions) {
    this.#world = options.world
    this.#path = options.path
    this.#node = options.node
    this.#maxFileBytes = options.fileBytesMax ?? 16 * 1024 * 1024
    this.#maxFiles = options.filesMax ?? 8
  }

  /** The error of the last write, or `undefined` if it succeeded. */
  get failure(): AlthingError | undefined {
    return this.#failure
  }

  /** Returns a new id to link the entries of one action. Ids restart with each process. */
  nextAction(): string {
    return String(++this.#actions)
  }

  /** Writes an entry, and resolves once it is on disk. Rejects with `unavailable` if the write fails. */
  record(entry: AuditEntry): Promise<void> {
    if (this.#waiting >= maxWaiting)
      return Promise.reject(unwritable(`${maxWaiting} entries are already waiting to be written`))
    const line = Buffer.from(
      `${JSON.stringify({ atMs: this.#world.clock.wallMs(), node: this.#node, ...entry })}\n`,
    )
    this.#waiting++
    const written = this.#lastWrite.then(() => this.#append(line))
    this.#lastWrite = written.then(
      () => this.#writeEnded(undefined),
      (error: unknown) => this.#writeEnded(unwritable(error)),
    )
    return written.catch((error: unknown) => {
      throw unwritable(error)
    })
  }

  /** Writes an entry in the background. A failed write is logged, and shows in {@link failure}. */
  note(entry: AuditEntry): void {
    this.record(entry).catch(() => {})
  }

  /** Logs a denial. Those beyond {@link denialsPerSecond} are only counted, and the next entry has the count. */
  denied(entry: Omit<AuditEntry, 'outcome'>): void {
    const nowMs = this.#world.clock.monotonicMs()
    if (nowMs - this.#secondStartMs >= 1_000) {
      this.#secondStartMs = nowMs
      this.#denialsThisSecond = 0
    }
    if (this.#denialsThisSecond >= denialsPerSecond) {
      this.#unloggedDenials++
      return
    }
    this.#denialsThisSecond++
    const suppressed = this.#unloggedDenials
    this.#unloggedDenials = 0
    this.note({
      ...entry,
      // The caller controls both texts, so limit their length.
      who: shortened(entry.who),
      what: shortened(entry.what),
      outcome: 'denied',
      ...(suppressed === 0 ? {} : { details: { unlistedBefore: suppressed } }),
    })
  }

  /** Returns the latest entries of the current and last rotated file, oldest first. Rejects with `disk-failed`. */
  async tail(maxLines: number): Promise<readonly AuditLine[]> {
    await this.#lastWrite
    const fileNames = new Set(await this.#world.disk.list(folderOf(this.#path)))
    const lines: AuditLine[] = []
    for (const path of [this.#path, `${this.#path}.1`]) {
      if (lines.length >= maxLines || !fileNames.has(lastSegment(path))) continue
      lines.unshift(...(await this.#linesAtEnd(path)))
    }
    return lines.slice(-maxLines)
  }

  /** Waits for pending entries to be written, and closes the log. */
  async close(): Promise<void> {
    await this.#lastWrite
    await this.#file?.close()
    this.#file = undefined
  }

  #writeEnded(failure: AlthingError | undefined): void {
    this.#waiting--
    if (failure !== undefined && this.#failure === undefined) {
      this.#world.logger.log(
        'error',
        'the audit log cannot be written: operator actions are refused; check the disk',
        { path: this.#path, reason: failure.message },
      )
    }
    this.#failure = failure
  }

  async #append(line: Uint8Array): Promise<void> {
    try {
      const file = await this.#openForAppend(line.byteLength)
      await file.writeDurably(this.#size, [line])
      this.#size += line.byteLength
    } catch (error) {
      // The file's content is now unknown. The next append reopens it, and checks its end.
      const file = this.#file
      this.#file = undefined
      await file?.close().catch(() => {})
      throw error
    }
  }

  async #linesAtEnd(path: string): Promise<AuditLine[]> {
    const file = await this.#world.disk.open(path, { create: false })
    try {
      const size = await file.size()
      const from = Math.max(0, size - maxTailBytes)
      const text = Buffer.from(await file.read(from, size - from)).toString('utf8')
      // Skip the first line if the read began in its middle. A line that a crash has torn does not parse.
      return text.split('\n').flatMap((line, i) => (i === 0 && from > 0 ? [] : parseLine(line)))
    } finally {
      await file.close()
    }
  }

  async #openForAppend(bytes: number): Promise<DiskFile> {
    if (this.#file !== undefined && this.#size + bytes > this.#maxFileBytes && this.#size > 0)
      await this.#rotate()
    if (this.#file !== undefined) return this.#file
    const file = await this.#world.disk.open(this.#path, { create: true })
    this.#file = file
    this.#size = await file.size()
    await this.#world.disk.syncDirectory(folderOf(this.#path))
    await this.#endTornLine(file)
    return file
  }

  /** Terminates a line that a crash has torn, so that the next entry starts on its own line. */
  async #endTornLine(file: DiskFile): Promise<void> {
    if (this.#size === 0) return
    const last = await file.read(this.#size - 1, 1)
    if (last[0] === newline) return
    await file.write(this.#size, [Uint8Array.of(newline)])
    this.#size += 1
  }

  async #rotate(): Promise<void> {
    const { disk } = this.#world
    await this.#file?.close()
    this.#file = undefined
    await disk.remove(`${this.#path}.${this.#maxFiles}`)
    const fileNames = new Set(await disk.list(folderOf(this.#path)))
    for (let i = this.#maxFiles - 1; i >= 1; i--) {
      if (fileNames.has(`${lastSegment(this.#path)}.${i}`))
        await disk.rename(`${this.#path}.${i}`, `${this.#path}.${i + 1}`)
    }
    await disk.rename(this.#path, `${this.#path}.1`)
  }
}

const newline = 10
/** Field names that may hold secrets. Plain `key` is not among them, since the log must show affected keys. */
const secretField = /password|secret|token|credential|(node|private|shared)key$/i
const maxText = 256

/** Returns an argument as the audit log may show it: shortened, and with possible secrets hidden. */
export function withoutSecrets(value: unknown, depth = 0): unknown {
  if (typeof value === 'string') return shortened(maskedText(value))
  if (value instanceof Uint8Array) return `${value.byteLength} bytes`
  if (typeof value !== 'object' || value === null) return value
  // Show at most 4 levels, 16 items of a list, and 32 fields of an object.
  if (depth >= 4) return '...'
  if (Array.isArray(value)) return value.slice(0, 16).map((item) => withoutSecrets(item, depth + 1))
  return Object.fromEntries(
    Object.entries(value)
      .slice(0, 32)
      .map(([name, item]) => [
        name,
        secretField.test(name) ? '(not shown)' : withoutSecrets(item, depth + 1),
      ]),
  )
}

function shortened(text: string): string {
  return text.length > maxText ? `${text.slice(0, maxText)}...` : text
}

function parseLine(text: string): AuditLine[] {
  try {
    return [JSON.parse(text) as AuditLine]
  } catch {
    return []
  }
}

function folderOf(path: string): string {
  const slash = path.lastIndexOf('/')
  return slash < 0 ? '.' : path.slice(0, slash)
}

function unwritable(cause: unknown): AlthingError {
  if (cause instanceof AlthingError && cause.details?.['auditLog'] === true) return cause
  const reason = errorText(cause)
  return new AlthingError(
    'unavailable',
    `the audit log cannot be written, so the operation was rejected: ${reason}`,
    {
      outcome: 'none',
      cause,
      retryable: false,
      details: { auditLog: true },
    },
  )
}

import { equalBytes } from '../../../core/base/bytes.ts'
import { InvariantViolation } from '../../../testing/invariants/violation.ts'

/** One write or append in a simulation, as its caller saw it. Times come from the simulator's true clock. */
export interface FileWriteRecord {
  readonly id: number
  readonly path: string
  readonly length: number
  readonly startMs: number
  /** The fencing token of the exclusive writer that made it, if any. */
  readonly token?: number | undefined
  acknowledgedMs?: number
  /** True if the write failed with the outcome `none`. */
  isRefused?: boolean
}

const headBytes = 4

/** The bytes of a write: its id, followed by bytes that depend on the id and on their offset. */
export function contentOf({ id, length }: Pick<FileWriteRecord, 'id' | 'length'>): Buffer {
  const bytes = Buffer.alloc(length)
  for (let i = headBytes; i < length; i++) bytes[i] = Math.imul(id * 4_099 + i, 0x9e3779b1) >>> 24
  bytes.writeUInt32BE(id)
  return bytes
}

/** Records every attempted write, and checks what readers see against that history. */
export class FileHistory {
  readonly #writes: FileWriteRecord[] = []

  begin(write: Omit<FileWriteRecord, 'id'>): FileWriteRecord {
    const record = { ...write, id: this.#writes.length }
    this.#writes.push(record)
    return record
  }

  /** Checks a file that is only replaced. It must hold one whole write, not superseded before the read began. */
  checkWhole(
    path: string,
    bytes: Uint8Array | undefined,
    readStartMs: number,
  ): InvariantViolation | undefined {
    const [write, ...more] = this.#split(path, bytes ?? new Uint8Array()) ?? []
    if (bytes !== undefined && (write === undefined || more.length > 0)) return wrongBytes(path, bytes)
    const sinceMs = write === undefined ? -1 : (write.acknowledgedMs ?? Infinity)
    const newer = this.#acknowledged(path, readStartMs).find(({ startMs }) => startMs > sinceMs)
    return newer && lost(newer)
  }

  /** Checks a file that is only appended to. It must hold each acknowledged append once, in the order of tokens. */
  checkAppended(path: string, bytes: Uint8Array, readStartMs: number): InvariantViolation | undefined {
    const writes = this.#split(path, bytes)
    if (writes === undefined || new Set(writes).size < writes.length) return wrongBytes(path, bytes)
    const missing = this.#acknowledged(path, readStartMs).find((write) => !writes.includes(write))
    if (missing !== undefined) return lost(missing)
    const late = writes.find(({ token = 0 }, i) => token < (writes[i - 1]?.token ?? 0))
    return (
      late &&
      new InvariantViolation(
        'files-fenced',
        `a writer with the stale token ${late.token} appended to ${path}`,
      )
    )
  }

  #acknowledged(path: string, beforeMs: number): FileWriteRecord[] {
    return this.#writes.filter(
      (write) => write.path === path && (write.acknowledgedMs ?? Infinity) < beforeMs,
    )
  }

  /** Splits contents into writes. Returns `undefined` unless each is a whole, unrefused write to this path. */
  #split(path: string, all: Uint8Array): FileWriteRecord[] | undefined {
    const writes: FileWriteRecord[] = []
    for (let rest = Buffer.from(all); rest.length > 0;) {
      const write = rest.length < headBytes ? undefined : this.#writes[rest.readUInt32BE()]
      if (write?.path !== path || write.isRefused === true) return undefined
      if (!equalBytes(rest.subarray(0, write.length), contentOf(write))) return undefined
      writes.push(write)
      rest = rest.subarray(write.length)
    }
    return writes
  }
}

function wrongBytes(path: string, { length }: Uint8Array): InvariantViolation {
  return new InvariantViolation('files-right-bytes', `${path} has ${length} bytes that match no write`)
}

function lost({ id, path }: FileWriteRecord): InvariantViolation {
  return new InvariantViolation(
    'files-keep-writes',
    `write ${id} of ${path} was acknowledged, but a read does not return it`,
  )
}

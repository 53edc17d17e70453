import { strict as check } from 'node:assert'
import { byteStringFromBytes } from '../../core/base/bytes.ts'
import { ifError } from '../../core/contracts/errors.ts'
import type {
  AppendRequest,
  Log,
  LogCapabilities,
  LogRecord,
  NewRecord,
  Partition,
  TopicSettings,
} from '../../core/contracts/log.ts'
import type { BedOf } from './bed.ts'
import type { CasesOf } from './conformance-case.ts'
import { bytesOf } from './plain.ts'
import { Stage } from './stage.ts'

/** An optional feature of a test fixture or its engine, which enables further conformance cases. */
export type LogAbility =
  /** The server can be restarted. Logs are closed first, and reopened afterwards. */
  | 'restart'
  | 'failover'
  | 'cut'
  /** Retention and compaction act within 20 seconds, on a few megabytes. */
  | 'prompt-upkeep'

/** A declared engine capability that a conformance case verifies. */
export type LogClaim =
  | 'durable'
  | 'idempotence'
  | 'fencing'
  | 'markers'
  | 'native-transactions'
  | 'compaction'
  | 'retention-by-size'
  | 'restores-offsets'

/** Options for `logConformance`. */
export interface LogConformanceOptions {
  /**
   * The capabilities that the engine declares. They select the cases, one of which compares them with a live
   * client's.
   */
  readonly capabilities: LogCapabilities
  /** The optional features that the test fixture supports. */
  readonly abilities?: readonly LogAbility[]
}

export type LogCases = CasesOf<LogScene, LogClaim, LogAbility>

/** What one log conformance case works with: a client, and a prefix whose topics are removed afterwards. */
export class LogScene extends Stage<Log> {
  readonly capabilities: LogCapabilities
  /** The names of all the case's topics begin with this. */
  readonly prefix: string
  readonly #topics = new Set<string>()

  constructor(bed: BedOf<Log>, capabilities: LogCapabilities) {
    super(bed)
    this.capabilities = capabilities
    this.prefix = `${this.name}-`
  }

  /** The client opened first. */
  get log(): Log {
    return this.clientAt(0)
  }

  /** Creates a topic, and resolves with its first partition. `name` comes after the prefix. */
  async topic({ name = 'a', ...settings }: Partial<TopicSettings> = {}): Promise<Partition> {
    const topic = this.prefix + name
    await this.log.create({ name: topic, partitions: 1, ...settings })
    this.#topics.add(topic)
    return { topic, partition: 0 }
  }

  /** The settings of the case's topics. */
  async topics(): Promise<TopicSettings[]> {
    return (await this.log.topics()).filter(({ name }) => name.startsWith(this.prefix))
  }

  /** Appends one record for each character of `values`. Resolves with the offset of the first. */
  async append(
    to: Partition,
    values: string,
    rest: Partial<AppendRequest> = {},
    log = this.log,
  ): Promise<number> {
    const { offset } = await log.append(to, { records: recordsOf(values), ...rest })
    check.ok(offset !== undefined, 'an append that a quorum has acknowledged tells its offset')
    return offset
  }

  /** All records that can be read now, by default from the start. */
  async records(of: Partition, from?: number): Promise<LogRecord[]> {
    const all: LogRecord[] = []
    for (let offset = from ?? (await this.log.state(of)).start; ;) {
      const { records, next, highWatermark } = await this.log.read(of, { offset })
      check.ok(next >= offset && next <= highWatermark, `${offset} <= next ${next} <= ${highWatermark}`)
      for (const record of records) {
        check.ok(record.offset >= offset && record.offset < next, `offset ${record.offset} is in its place`)
        offset = record.offset + 1
        all.push(record)
      }
      if (next === highWatermark || (records.length === 0 && next === offset)) return all
      offset = next
    }
  }

  /** The values of those records, joined. */
  async values(of: Partition, from?: number): Promise<string> {
    return valuesOf(await this.records(of, from))
  }

  /** The partition's start offset and high watermark. */
  async span(of: Partition): Promise<[number, number]> {
    const { start, highWatermark } = await this.log.state(of)
    return [start, highWatermark]
  }

  protected async tidy(log: Log): Promise<void> {
    for (const topic of this.#topics) {
      await log.remove(topic).catch(ifError('not-found'))
    }
  }
}

/** One record for each character. */
export function recordsOf(values: string): NewRecord[] {
  return values.split('').map((value) => ({ value: bytesOf(value) }))
}

export function valuesOf(records: readonly NewRecord[]): string {
  return records.map(({ value }) => textOf(value)).join('')
}

export function textOf(bytes: Uint8Array | undefined): string | undefined {
  return bytes === undefined ? undefined : byteStringFromBytes(bytes)
}

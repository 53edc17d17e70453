import { isAlthingError, refusal } from '../../core/contracts/errors.ts'
import type { Log, TopicSettings } from '../../core/contracts/log.ts'
import type { CallOptions } from '../../core/contracts/store.ts'
import type { Logger } from '../../core/contracts/world.ts'
import { settingsFrom } from './topic-options.ts'
import type { TopicOptions } from './topic-types.ts'

/** What a handle asks of its topic. */
export type WantedTopic = Pick<TopicOptions<never>, 'partitions' | 'retention' | 'compact' | 'create'>

/** Opens the log at its first use, makes topics, and remembers their settings. */
export class TopicCatalog {
  readonly #openLog: (() => Promise<Log>) | undefined
  readonly #logger: Logger
  readonly #known = new Map<string, TopicSettings>()
  #log: Promise<Log> | undefined
  #isClosed = false

  constructor(openLog: (() => Promise<Log>) | undefined, logger: Logger) {
    this.#openLog = openLog
    this.#logger = logger
  }

  async log(): Promise<Log> {
    if (this.#isClosed) throw refusal('closed', 'the topic service was closed')
    if (this.#openLog === undefined) {
      const message = "this engine keeps no topics; name one that does: open(url, { log: 'kafka://…' })"
      throw refusal('missing-guarantee', message, { recipe: 'topic', missing: ['log'] })
    }
    this.#log ??= this.#openLog().catch((error: unknown) => {
      this.#log = undefined
      throw error
    })
    return await this.#log
  }

  /** The settings as they were seen last, if they fit. */
  known(name: string, { partitions }: WantedTopic): TopicSettings | undefined {
    const known = this.#known.get(name)
    return partitions === undefined || partitions === known?.partitions ? known : undefined
  }

  forget(name: string): void {
    this.#known.delete(name)
  }

  /** Asks the log, and makes the topic if it may. Rejects with `not-found` or `conflict`. */
  async find(name: string, wanted: WantedTopic, call: CallOptions = {}): Promise<TopicSettings> {
    const log = await this.log()
    const look = async (): Promise<TopicSettings | undefined> =>
      (await log.topics(call)).find((topic) => topic.name === name)
    let found = await look()
    if (found === undefined && wanted.create !== false) {
      const settings = { name, partitions: wanted.partitions ?? 1, ...settingsFrom(wanted) }
      await log.create(settings, call).catch(async (error: unknown) => {
        // A conflict means that another program was first, or that there is no room for more partitions.
        if (!isAlthingError(error, 'conflict') || (await look()) === undefined) throw error
      })
      found = await look()
    }
    if (found === undefined) {
      this.forget(name)
      throw refusal('not-found', `there is no topic '${name}'`, { topic: name })
    }
    if (!this.#known.has(name)) this.#warnOfOtherSettings(found, wanted)
    this.#known.set(name, found)
    const { partitions = found.partitions } = wanted
    if (partitions === found.partitions) return found
    const message = `topic '${name}' has ${found.partitions} partitions, not ${partitions}; their number cannot change`
    throw refusal('conflict', message, { topic: name, partitions: found.partitions })
  }

  async close(): Promise<void> {
    this.#isClosed = true
    await (await this.#log?.catch(() => undefined))?.close()
  }

  #warnOfOtherSettings(found: TopicSettings, wanted: WantedTopic): void {
    const has: Readonly<Record<string, unknown>> = { compact: false, ...found }
    const differing = Object.entries(settingsFrom(wanted)).filter(([name, value]) => has[name] !== value)
    if (differing.length === 0) return
    const fields = { topic: found.name, settings: differing.map(([name]) => name).join(', ') }
    this.#logger.log('warn', 'the topic keeps the settings that it has; configure() changes them', fields)
  }
}

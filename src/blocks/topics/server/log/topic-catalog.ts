import { type AlthingError, refusal } from '../../../../core/contracts/errors.ts'
import type { Partition, TopicSettings } from '../../../../core/contracts/log.ts'
import type { GroupId } from '../../../../cluster/replication/group-id.ts'
import type { SystemChange, SystemEntry, SystemStore } from '../../../../cluster/node/system-store.ts'

/** Stored as JSON under `\0topics/NAME` in group 1. The embedded engine keeps it in a separate store. */
export interface TopicEntry {
  readonly settings: TopicSettings
  /** The replication group of each partition. */
  readonly groups: readonly GroupId[]
}

export const topicsPrefix = '\0topics/'

/** The model name of a partition's replication group. */
export const logModel = 'log'

/** The list of topics, according to this node's replica of group 1, and the changes that create and remove them. */
export class TopicCatalog {
  readonly #system: SystemStore
  #byName: ReadonlyMap<string, SystemEntry<TopicEntry>> | undefined
  #byGroup: ReadonlyMap<GroupId, TopicSettings> | undefined

  constructor(system: SystemStore) {
    this.#system = system
    system.onChange(() => (this.#byName = this.#byGroup = undefined))
  }

  /** All topics, sorted by name. */
  get all(): TopicEntry[] {
    return [...this.#entries.values()].map(({ value }) => value)
  }

  /** Throws `not-found`. */
  named(name: string): TopicEntry {
    const found = this.#entries.get(name)
    if (found === undefined) throw refusal('not-found', `there is no topic ${name}`)
    return found.value
  }

  has(name: string): boolean {
    return this.#entries.has(name)
  }

  /** Throws `not-found`. */
  groupOf({ topic, partition }: Partition): GroupId {
    const { groups } = this.named(topic)
    const group = groups[partition]
    if (group !== undefined) return group
    const message = `topic ${topic} has partitions 0 to ${groups.length - 1}, and no partition ${partition}`
    throw refusal('not-found', message)
  }

  settingsOf(group: GroupId): TopicSettings | undefined {
    this.#byGroup ??= new Map(this.all.flatMap(({ settings, groups }) => groups.map((id) => [id, settings])))
    return this.#byGroup.get(group)
  }

  /** Updates an existing topic's settings. Returns false if it changed meanwhile. Rejects with `conflict`. */
  async update(settings: TopicSettings): Promise<boolean> {
    const { settings: before, groups } = this.named(settings.name)
    if (before.partitions !== settings.partitions) throw otherPartitions(before, settings)
    if (JSON.stringify(before) === JSON.stringify(settings)) return true
    return await this.#system.change([this.change(settings.name, { settings, groups })])
  }

  /** A change that applies only if the topic is still as this replica has it. `undefined` removes the topic. */
  change(name: string, value: TopicEntry | undefined): SystemChange {
    return { key: topicsPrefix + name, value, modRevision: this.#entries.get(name)?.modRevision ?? 0 }
  }

  get #entries(): ReadonlyMap<string, SystemEntry<TopicEntry>> {
    this.#byName ??= new Map(
      this.#system.list<TopicEntry>(topicsPrefix).map((entry) => [entry.value.settings.name, entry]),
    )
    return this.#byName
  }
}

function otherPartitions(before: TopicSettings, wanted: TopicSettings): AlthingError {
  const problem = `topic ${before.name} exists with ${before.partitions} partitions, not ${wanted.partitions}`
  return refusal('conflict', problem, { partitions: before.partitions })
}

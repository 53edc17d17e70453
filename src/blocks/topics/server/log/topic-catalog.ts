import { type AlthingError, refusal } from '../../../../core/contracts/errors.ts'
import type { Partition, TopicSettings } from '../../../../core/contracts/log.ts'
import type { GroupId } from '../../../../cluster/replication/group-id.ts'
import type { SystemChange, SystemEntry, SystemStore } from '../../../../cluster/node/system-store.ts'

/** Kept as JSON under `\0topics/NAME` of group 1, and by the embedded engine in a store apart. */
export interface TopicEntry {
  readonly settings: TopicSettings
  /** Of its partitions, in their order. */
  readonly groups: readonly GroupId[]
}

export const topicsPrefix = '\0topics/'

/** The name of what the group of a partition holds. */
export const logModel = 'log'

/** The topics that exist, as this node's copy of group 1 says, and the changes that make and remove them. */
export class TopicCatalog {
  readonly #system: SystemStore
  #byName: ReadonlyMap<string, SystemEntry<TopicEntry>> | undefined
  #byGroup: ReadonlyMap<GroupId, TopicSettings> | undefined

  constructor(system: SystemStore) {
    this.#system = system
    system.onChange(() => (this.#byName = this.#byGroup = undefined))
  }

  /** In the order of their names. */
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
    throw refusal(
      'not-found',
      `topic ${topic} has partitions 0 to ${groups.length - 1}, and no partition ${partition}`,
    )
  }

  settingsOf(group: GroupId): TopicSettings | undefined {
    this.#byGroup ??= new Map(this.all.flatMap(({ settings, groups }) => groups.map((id) => [id, settings])))
    return this.#byGroup.get(group)
  }

  /** Gives a topic that exists these settings; `false` when another has changed it meanwhile. Rejects with `conflict`. */
  async update(settings: TopicSettings): Promise<boolean> {
    const { settings: before, groups } = this.named(settings.name)
    if (before.partitions !== settings.partitions) throw otherPartitions(before, settings)
    if (JSON.stringify(before) === JSON.stringify(settings)) return true
    return await this.#system.change([this.change(settings.name, { settings, groups })])
  }

  /** Holds only if the topic is still as this copy has it. Without an entry it removes the topic. */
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

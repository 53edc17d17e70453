import { InOrder } from '../../../core/base/in-order.ts'
import { refusal } from '../../../core/contracts/errors.ts'
import type { TopicSettings } from '../../../core/contracts/log.ts'
import { checkTopic, checkTopicName } from '../../../core/contracts/log-arguments.ts'
import { builtInCapabilities } from '../adapters/built-in-log.ts'
import { PartitionHost } from './log/partition-host.ts'
import { logModel, type TopicCatalog } from './log/topic-catalog.ts'
import type { GroupCopy } from '../../../cluster/store/group-copy.ts'
import { caughtUp, type ReplicatedGroup } from '../../../cluster/replication/replicated-group.ts'
import type { GroupId } from '../../../cluster/replication/group-id.ts'
import { groupKeys } from '../../../cluster/groups/group-descriptor.ts'
import type { GroupRegistry } from '../../../cluster/groups/group-registry.ts'
import { contended, fieldsOf, requiredWhole } from '../../../cluster/operating/call-fields.ts'
import type { OperatorCall, Plain } from '../../../cluster/operating/operator-calls.ts'
import type { SystemStore } from '../../../cluster/node/system-store.ts'
import { partitionGroupName } from './topic-calls.ts'

export interface TopicRegistryOptions {
  /** This node's replica of group 1. */
  readonly group: ReplicatedGroup
  readonly system: SystemStore
  readonly catalog: TopicCatalog
  readonly registry: GroupRegistry
  readonly copies: ReadonlyMap<GroupId, GroupCopy>
}

const settingNames = ['name', 'partitions', 'retentionMs', 'retentionBytes', 'compact']
const writeAttempts = 8

/** Serves calls about topics between nodes. A topic's entry and its partitions' descriptors change atomically. */
export class TopicRegistry {
  readonly #options: TopicRegistryOptions
  readonly #changes = new InOrder()

  constructor(options: TopicRegistryOptions) {
    this.#options = options
  }

  /** The calls that the leader of group 1 serves. */
  get leaderCalls(): Readonly<Record<string, OperatorCall>> {
    return {
      'topic.create': (argument) => this.#change(() => this.#create(argument)),
      'topic.remove': (argument) => this.#change(() => this.#remove(checkTopicName(argument))),
    }
  }

  /** The calls that any node serves. */
  get ownCalls(): Readonly<Record<string, OperatorCall>> {
    return { 'segments.read': (argument) => this.#readSegments(argument) }
  }

  /** Runs changes one at a time, as they share an ID counter. `attempt` returns `isNew`, or `undefined` to retry. */
  #change(attempt: () => Promise<boolean | undefined>): Promise<Plain> {
    const { group } = this.#options
    return this.#changes.run(async () => {
      for (let i = 0; i < writeAttempts; i++) {
        // Confirm leadership, so that a deposed leader does not answer "it already exists".
        await caughtUp(group)
        const isNew = await attempt()
        if (isNew !== undefined) return [group.appliedIndex, isNew]
      }
      throw contended('topics')
    })
  }

  async #create(argument: Plain): Promise<boolean | undefined> {
    const { catalog, registry } = this.#options
    const fields = fieldsOf(argument, settingNames) as unknown as TopicSettings
    const settings = checkTopic(fields, builtInCapabilities('quorum-disk'))
    const { name, partitions } = settings
    if (catalog.has(name)) return (await catalog.update(settings)) ? false : undefined
    const names = Array.from({ length: partitions }, (_, i) => partitionGroupName(name, i))
    const added = await registry.add({ names, model: logModel }, (groups) => [
      catalog.change(name, { settings, groups }),
    ])
    return added === undefined ? undefined : true
  }

  async #remove(name: string): Promise<boolean | undefined> {
    const { catalog, system } = this.#options
    const descriptors = catalog
      .named(name)
      .groups.map((id) => ({ key: groupKeys.descriptor(id), value: undefined }))
    return (await system.change([catalog.change(name, undefined), ...descriptors])) ? false : undefined
  }

  async #readSegments(argument: Plain): Promise<Plain> {
    const fields = fieldsOf(argument, ['group', 'offset'])
    const group = requiredWhole(fields, 'group')
    const offset = fields['offset'] === 0 ? 0 : requiredWhole(fields, 'offset')
    const replica = this.#options.copies.get(group)
    if (replica instanceof PartitionHost) return await replica.framesFrom(offset)
    throw refusal('unavailable', `this node has no topic partition in replication group ${group}`)
  }
}

import { forUpkeep } from '../../../core/contracts/beat.ts'
import { InOrder } from '../../../core/base/in-order.ts'
import { TransientSet } from '../../../core/base/transient.ts'
import { AlthingError, refusal } from '../../../core/contracts/errors.ts'
import type { Log, Partition, TopicSettings } from '../../../core/contracts/log.ts'
import type { CallOptions } from '../../../core/contracts/store.ts'
import type { GroupId } from '../../../cluster/replication/group-id.ts'
import { type CopyStart, openCopy } from '../../../cluster/replication/replicated-group.ts'
import { groupKeys, maxGroups } from '../../../cluster/groups/group-descriptor.ts'
import { SystemStore } from '../../../cluster/node/system-store.ts'
import { defaultTimeoutMs, type Settle, withDeadline } from '../../../cluster/store/deadline.ts'
import type { GroupCopy } from '../../../cluster/store/group-copy.ts'
import { StoreHost } from '../../../cluster/store/store-host.ts'
import { BuiltInLog, type PartitionCall, type TopicLink } from './built-in-log.ts'
import { PartitionHost } from '../server/log/partition-host.ts'
import { ReadPacer } from '../server/log/read-pacer.ts'
import { logModel, TopicCatalog } from '../server/log/topic-catalog.ts'
import type { LocalTopicsOptions } from '../../../engines/engine-adapters.ts'

/** The group whose store lists the topics. Group 1 would not do, since an application may delete any of its keys. */
const listGroup: GroupId = 2
const diskLow = 'the disk is almost full: trim or remove topics, or free disk space'

/** The topics of the embedded engine. Each partition is a single-node Raft group on the store's write-ahead log. */
export class LocalTopics {
  readonly #options: LocalTopicsOptions
  readonly #list: StoreHost
  readonly #system: SystemStore
  readonly #catalog: TopicCatalog
  readonly #pacer: ReadPacer
  readonly #hosts = new Map<GroupId, PartitionHost>()
  /** Topics are created and removed one at a time. */
  readonly #changes = new InOrder()
  #isClosed = false

  /** Opens the list of topics. Rejects with `corrupt` or `disk-failed`. */
  static async open(options: LocalTopicsOptions): Promise<LocalTopics> {
    const { world } = options
    const list = await runAlone(options, listGroup, undefined, (start) => StoreHost.open(start, { world }))
    return new LocalTopics(options, list)
  }

  private constructor(options: LocalTopicsOptions, list: StoreHost) {
    this.#list = list
    this.#options = options
    this.#pacer = new ReadPacer(options.world)
    this.#system = new SystemStore(list)
    this.#catalog = new TopicCatalog(this.#system)
  }

  /** Starts the partitions that the list names. Rejects with `corrupt` or `disk-failed`. */
  start(): Promise<void> {
    return this.#change(async () => {})
  }

  /** Returns one client's log. Each call has a deadline, and closing the log ends the calls in flight. */
  openLog(): Log {
    const { world, durability } = this.#options
    const calls = new TransientSet<() => void>()
    const call = <T>(options: PartitionCall, start: (settle: Settle<T>) => void): Promise<T> => {
      const outcome = options.kind === 'read' ? undefined : 'unknown'
      const timeoutMs = (options.timeoutMs ?? defaultTimeoutMs) + (options.waitMs ?? 0)
      let abort = (): void => {}
      return withDeadline<T>(
        options.waitMs ? forUpkeep(world) : world,
        options,
        { timeoutMs, outcome: () => outcome },
        (settle) => {
          abort = () =>
            settle.reject(new AlthingError('closed', 'the topic client has been closed', { outcome }))
          calls.add(abort)
          if (this.#isClosed) settle.reject(closed())
          else start(settle)
        },
      ).finally(() => calls.delete(abort))
    }
    const change = (options: CallOptions | undefined, work: () => Promise<void>): Promise<void> =>
      call<void>({ ...options, kind: 'change' }, ({ resolve, reject }) => {
        this.#change(work).then(resolve, reject)
      })
    const link: TopicLink = {
      create: (settings, options) => change(options, () => this.#create(settings)),
      remove: (name, options) => change(options, () => this.#remove(name)),
      topics: (options) =>
        call<readonly TopicSettings[]>({ ...options, kind: 'read' }, ({ resolve }) =>
          resolve(this.#catalog.all.map(({ settings }) => ({ ...settings }))),
        ),
      ask: (partition, request, options) =>
        call<Uint8Array>(options, (settle) => this.#ask(partition, request, settle)),
      close: async () => {
        for (const abort of calls) abort()
      },
    }
    return new BuiltInLog(world, link, durability)
  }

  async close(): Promise<void> {
    this.#isClosed = true
    for (const host of [this.#list, ...this.#hosts.values()]) host.close()
    await this.#changes.idle
  }

  #ask(partition: Partition, request: Uint8Array, settle: Settle<Uint8Array>): void {
    const { node } = this.#options
    const ask = (): void => {
      try {
        this.#hostOf(partition).ask(request, (error, answer) => {
          if (answer !== undefined) settle.resolve(answer)
          else settle.reject(this.#closeReason(partition) ?? error)
        })
      } catch (error) {
        settle.reject(error)
      }
    }
    if (this.#catalog.has(partition.topic) && this.#isStarting(partition)) this.#changes.idle.then(ask, ask)
    else if (node.space.isLow) node.lookAtSpace().then(ask, ask)
    else ask()
  }

  #isStarting({ topic, partition }: Partition): boolean {
    return !this.#hosts.has(this.#catalog.named(topic).groups[partition] ?? 0)
  }

  #hostOf(partition: Partition): PartitionHost {
    const host = this.#hosts.get(this.#catalog.groupOf(partition))
    if (host === undefined) throw refusal('unavailable', `topic ${partition.topic} could not be started`)
    host.refuseGrowth(this.#options.node.space.isLow ? diskLow : undefined)
    return host
  }

  /** A better error for a failed call, since the partition knows only that it was closed. */
  #closeReason({ topic }: Partition): AlthingError | undefined {
    const outcome = 'unknown'
    if (this.#isClosed) return new AlthingError('closed', 'the store has been closed', { outcome })
    if (this.#catalog.has(topic)) return undefined
    return new AlthingError('not-found', `topic ${topic} has been removed`, { outcome })
  }

  async #create(settings: TopicSettings): Promise<void> {
    if (this.#catalog.has(settings.name)) {
      await this.#catalog.update(settings)
      return
    }
    if (this.#hosts.size + settings.partitions > maxGroups)
      throw refusal(
        'conflict',
        `cannot create the topic: ${this.#hosts.size} partitions exist, and the limit is ${maxGroups}`,
      )
    const first = this.#system.get<number>(groupKeys.counter)?.value ?? listGroup + 1
    const groups = Array.from({ length: settings.partitions }, (_, i) => first + i)
    await this.#system.change([
      { key: groupKeys.counter, value: first + groups.length },
      this.#catalog.change(settings.name, { settings, groups }),
    ])
  }

  async #remove(name: string): Promise<void> {
    this.#catalog.named(name)
    await this.#system.change([this.#catalog.change(name, undefined)])
  }

  /** Changes the list first, and the groups after it. If the process dies in between, the next start does the rest. */
  #change(work: () => Promise<void>): Promise<void> {
    return this.#changes.run(async () => {
      if (this.#isClosed) throw closed()
      await work()
      await this.#reconcile()
    })
  }

  async #reconcile(): Promise<void> {
    const { node } = this.#options
    const wanted = this.#catalog.all.flatMap(({ groups }) => groups)
    for (const [id, { restored }] of [...node.groups]) {
      if (restored.initialConfiguration.model !== logModel || wanted.includes(id)) continue
      this.#hosts.get(id)?.close()
      this.#hosts.delete(id)
      await node.removeGroup(id)
    }
    for (const id of wanted) if (!this.#hosts.has(id)) await this.#run(id)
  }

  async #run(id: GroupId): Promise<void> {
    const { world, log } = this.#options
    const options = { ...log, world, pacer: this.#pacer, settings: () => this.#catalog.settingsOf(id) }
    const host = await runAlone(this.#options, id, logModel, (start) => PartitionHost.open(start, options))
    if (this.#isClosed) {
      host.close()
      throw closed()
    }
    this.#hosts.set(id, host)
  }
}

/** Opens a single-node group, creating it if it is new. Resolves when it has applied its log. */
async function runAlone<Copy extends GroupCopy>(
  options: LocalTopicsOptions,
  id: GroupId,
  model: string | undefined,
  open: (start: CopyStart) => Promise<Copy>,
): Promise<Copy> {
  const { world, node, snapshotEntries, snapshotBytes, snapshotAgeMs } = options
  const opened = node.groups.get(id) ?? (await node.createGroup(id, { voters: [1], model }))
  const ready = Promise.withResolvers<void>()
  const failed = (error: AlthingError): void => {
    ready.reject(error)
    options.failed(error)
  }
  const observer = { leaderReady: () => ready.resolve(), failed }
  const replication = { world, raft: { id: 1 }, keepEntries: 0, observer }
  const replica = await openCopy(
    opened,
    { ...replication, snapshotEntries, snapshotBytes, snapshotAgeMs },
    open,
  )
  replica.group.start()
  await ready.promise.catch((error: unknown) => {
    replica.close()
    throw error
  })
  return replica
}

function closed(): AlthingError {
  return refusal('closed', 'the store has been closed')
}

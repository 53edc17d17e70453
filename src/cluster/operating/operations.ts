import { sum } from '../../core/base/sum.ts'
import { ownGroup } from '../groups/group-host.ts'
import type { AlthingError } from '../../core/contracts/errors.ts'
import type { World } from '../../core/contracts/world.ts'
import { membersOf } from '../../protocols/raft/configuration.ts'
import type { NodeId } from '../../protocols/raft/types.ts'
import type { GroupId } from '../replication/group-id.ts'
import type { GroupCopy } from '../store/group-copy.ts'
import type { StoreHost } from '../store/store-host.ts'
import { type HostedGroup, registerBackupCalls } from '../backup/backup-calls.ts'
import { readIncompleteBackup, readLastBackup } from '../backup/last-backup.ts'
import type { CrowdedStore, OperationsStatus } from './operations-status.ts'
import type { Hindrance } from './drain.ts'
import { LeadershipLog } from './leadership-log.ts'
import type { NodeAccess } from '../node/node-access.ts'
import type { OperatorCalls } from './operator-calls.ts'
import type { OperatorLinks } from './operator-links.ts'
import { CheckpointLog } from '../replicas/checkpoint-log.ts'
import { type CheckedGroup, registerReplicaCalls } from '../replicas/replica-calls.ts'
import { ReplicaChecker } from '../replicas/replica-checker.ts'
import { registerStoreCalls } from './store-calls.ts'
import type { TroubledGroup } from './troubled-groups.ts'
import type { NodeDuty } from '../node/node-plugin.ts'

/** The parts of a node that `Operations` needs. */
export interface OperationsOptions {
  readonly world: World
  readonly self: NodeId
  readonly clusterId: string
  readonly operators: OperatorCalls
  readonly links: OperatorLinks
  readonly version: string
  space(): OperationsStatus['disk']
  hindrances(): Iterable<Hindrance>
  /** Returns `undefined` before the node has started. */
  access(): NodeAccess | undefined
  /** The key-value groups that currently have a replica on this node. */
  groups(): readonly HostedGroup[]
  /** This node's replica of a group with any data model. */
  copyOf(group: GroupId): GroupCopy | undefined
  /** See {@link TroubledGroups}. */
  troubled(): readonly TroubledGroup[]
  duties(): readonly NodeDuty[]
  /** Stops the node permanently. */
  fail(error: AlthingError): void
  /** How often the {@link ReplicaChecker} runs, or 0 to check only on request. */
  readonly replicaCheckMs: number
  /** Resolves when the node has stopped. */
  readonly closed: Promise<unknown>
}

/** The most groups that a status lists by name. */
const maxListed = 20

/** Sets up a node's backups, replica checks and quota calls, and builds the `operations` part of its status. */
export class Operations {
  readonly #options: OperationsOptions
  readonly #checkpoints = new Map<GroupId, { readonly host: StoreHost; readonly log: CheckpointLog }>()
  readonly #leadership: LeadershipLog
  #checker: ReplicaChecker | undefined

  constructor(options: OperationsOptions) {
    this.#options = options
    this.#leadership = new LeadershipLog(options.world.clock)
    const { operators } = options
    registerReplicaCalls(operators, { groups: () => this.#checkedGroups(), fail: options.fail })
    registerStoreCalls(operators, { groups: options.groups, callsOf: (node) => options.links.to(node) })
    void options.closed.then(() => this.#close())
  }

  /** Called when a replica has opened, before its log is applied. */
  opened(group: GroupId, host: StoreHost): void {
    this.#checkpoints.get(group)?.log.close()
    this.#checkpoints.set(group, { host, log: new CheckpointLog(this.#options.world, host) })
  }

  /** Called before a replica is removed, so that nothing here keeps it in memory. */
  closing(group: GroupId): void {
    this.#checkpoints.get(group)?.log.close()
    this.#checkpoints.delete(group)
  }

  /** Called when the default store's leader changes. */
  leaderChanged(leader: NodeId): void {
    this.#leadership.saw(leader)
  }

  start(): void {
    const { replicaCheckMs: everyMs, world, links, operators, self } = this.#options
    const sources = this.#options.duties().map((duty) => duty.forBackup())
    registerBackupCalls(operators, { ...this.#options, nodeId: self, sources })
    if (everyMs === 0) return
    this.#checker = new ReplicaChecker({
      world,
      everyMs,
      groups: () => this.#checkedGroups(),
      replicas: (group) => this.#replicas(group),
      callsOf: (node) => links.to(node),
    })
  }

  status(): OperationsStatus {
    const { groups, space, access, hindrances } = this.#options
    const hosted = groups()
    const defaultStore = hosted.find(({ group }) => group === ownGroup)?.host
    const lastBackup = defaultStore === undefined ? undefined : readLastBackup(defaultStore)
    const auditProblem = access()?.audit?.failure?.message
    const pluginStatus: Partial<OperationsStatus> = {}
    for (const duty of this.#options.duties()) Object.assign(pluginStatus, duty.status?.())
    return {
      store: storeOf(defaultStore),
      crowded: crowdedOf(hosted),
      leaderless: leaderlessOf(hosted),
      troubled: this.#options.troubled(),
      ...pluginStatus,
      activity: activityOf(hosted),
      leadership: this.#leadership.status(),
      disk: space(),
      hindrances: [...hindrances()],
      rateLimitedTotal: access()?.limits.refusedTotal ?? 0,
      isEligible: defaultStore?.group.status().isEligible ?? false,
      access: { isEnabled: access()?.control.isEnabled ?? false, auditProblem },
      watchers: watchersOf(hosted.map(({ host }) => host)),
      lastBackup,
      incompleteBackup: defaultStore && readIncompleteBackup(defaultStore),
      replicaChecks: this.#checker?.results ?? [],
    }
  }

  #checkedGroups(): CheckedGroup[] {
    return this.#options.groups().flatMap(({ group, name, host }) => {
      const opened = this.#checkpoints.get(group)
      return opened?.host === host ? [{ group, name, host, checkpoints: opened.log }] : []
    })
  }

  #replicas(group: GroupId): readonly NodeId[] {
    const host = this.#options.groups().find((hosted) => hosted.group === group)?.host
    return host === undefined ? [] : membersOf(host.group.configuration)
  }

  #close(): void {
    this.#checker?.close()
    for (const { log } of this.#checkpoints.values()) log.close()
  }
}

function storeOf(host: StoreHost | undefined): OperationsStatus['store'] {
  if (host === undefined) return { bytes: 0, historyBytes: 0, quotaBytes: 0, state: 'ok' }
  const { bytes, quotaBytes, state } = host.space
  return {
    bytes,
    historyBytes: host.model.stats.historyBytes,
    quotaBytes,
    shardQuotaBytes: host.memoryQuotaBytes,
    state,
  }
}

function crowdedOf(hosts: readonly HostedGroup[]): CrowdedStore[] {
  const crowded = hosts.flatMap(({ group, name, host }) => {
    const { bytes, quotaBytes, state } = host.space
    return group !== ownGroup && state !== 'ok' ? [{ name, bytes, quotaBytes, state }] : []
  })
  return crowded.slice(0, maxListed)
}

function leaderlessOf(hosts: readonly HostedGroup[]): string[] {
  const names = hosts.flatMap(({ group, name, host }) =>
    group !== ownGroup && host.group.leader === 0 ? [name] : [],
  )
  return names.slice(0, maxListed)
}

function activityOf(hosts: readonly HostedGroup[]): OperationsStatus['activity'] {
  return {
    reads: sum(hosts.map(({ host }) => host.activity.reads)),
    writes: sum(hosts.map(({ host }) => host.activity.writes)),
  }
}

function watchersOf(hosts: readonly StoreHost[]): OperationsStatus['watchers'] {
  const total = (name: keyof OperationsStatus['watchers']) =>
    sum(hosts.map(({ watches }) => watches.stats[name]))
  return {
    setAside: total('setAside'),
    setAsideTotal: total('setAsideTotal'),
    resyncsTotal: total('resyncsTotal'),
  }
}

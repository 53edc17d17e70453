import type { ServiceInstance } from '../../discovery/discovery-types.ts'
import type { KeyHash } from '../../../protocols/ring/key-hash.ts'
import { instanceOf } from './instance-of.ts'
import { parseRoutingOptions } from '../gateway-options.ts'
import { GatewayPolicy, type Route, type RouteQuestion } from '../balancing/gateway-policy.ts'
import { SharedPlaces } from '../balancing/shared-places.ts'
import { SeededRandom } from '../../../testing/world/seeded-random.ts'
import type { MachineReport, MachineRun, MachineSim } from '../../../testing/machines/machine-run.ts'

export const gatewayFaults = ['crash', 'hang', 'fail', 'slow', 'join', 'leave'] as const
export type GatewayFault = (typeof gatewayFaults)[number]

export interface GatewaySimulationOptions extends Partial<MachineRun<GatewayFault>> {
  readonly seed: number
  readonly hash: KeyHash
  /** Users also call a route that fails on every instance. */
  readonly hasFailingRoute?: boolean
}

export interface GatewayReport extends MachineReport {
  /** By all gateways. */
  readonly ejections: number
  readonly moves: number
  /** The most sessions on one instance, as a multiple of the mean. */
  readonly loadMax: number
}

/** How an instance is: it refuses connections, never replies, replies with a failure, or late. */
type Condition = 'well' | 'crash' | 'hang' | 'fail' | 'slow'

interface Instance {
  readonly entry: ServiceInstance
  condition: Condition
  /** When the condition began. */
  sinceMs: number
  /** When it was last anything else than well. */
  unwellMs: number
  /** By gateway: how often it was ejected since it was last well. */
  readonly ejections: Map<Gateway, number>
}

interface Gateway {
  readonly name: string
  readonly policy: GatewayPolicy
  readonly places: SharedPlaces
  /** By instance: the requests that have failed since its last reply. */
  readonly failures: Map<string, { readonly user: number; readonly target: string }[]>
  batches: number
}

interface Place {
  readonly instance: string
  readonly sinceMs: number
  /** A request found it there after {@link agreeMs}. Before that, gateways that chose at the same moment may settle on the other's choice. */
  isSettled: boolean
}

const stepMs = 10
const requestsPerStep = 12
const usersPerInstance = 12
const replyMs: Readonly<Record<Condition, number>> = { well: 10, crash: 1, hang: 1_000, fail: 10, slow: 400 }
const maxAttempts = 3
const maxNewsMs = 300
/** After its death an instance is in discovery for so long. */
const ttlMs = 5_000
/** Share of the instances that may be unwell at once. */
const maxUnwell = 0.25
/** Gateways may disagree about a session for so long after it has moved. */
const agreeMs = 700
/** Until every gateway places sessions on an instance that has joined. */
const maxJoinMs = maxNewsMs + 2_000 + agreeMs
/** Of an instance's fair share, plus a few. */
const loadBound = { factor: 2, more: 8 } as const
const ejectMs = 5_000
const maxFailures = 5

/**
 * Several gateways before hundreds of instances, with their real decisions, on virtual time. Rules: only instances that were unwell are ejected, and ever more rarely; no instance has
 * far more than its share of sessions; and once a session has been at an instance for a moment, every gateway sends it there while that can be used.
 * An instance that fails several users on several routes is ejected. A session is rebalanced only to an instance that joined later.
 */
export function simulateGateways(options: GatewaySimulationOptions): GatewayReport {
  return new GatewaySimulation(options).run()
}

class GatewaySimulation {
  readonly #options: GatewaySimulationOptions
  readonly #random: SeededRandom
  readonly #faults: readonly GatewayFault[]
  readonly #size: number
  readonly #endMs: number
  readonly #gateways: readonly Gateway[]
  readonly #instances = new Map<string, Instance>()
  /** What happens at a step, by its time. */
  readonly #plan = new Map<number, (() => void)[]>()
  /** Where each session is, as its last request showed. */
  readonly #places = new Map<number, Place>()
  #nowMs = 0
  #joined = 0
  #requests = 0
  #ejections = 0
  #moves = 0
  #maxLoad = 0
  /** What an instance that never failed has been due: an equal part of each session that began or moved. Sessions do not return to one that recovers. */
  #sessionsDue = 0
  #violation: string | undefined

  constructor(options: GatewaySimulationOptions) {
    const { seed, hash, nodes, seconds = 60, faults = gatewayFaults } = options
    this.#options = options
    this.#random = new SeededRandom(seed).fork('gateways')
    this.#faults = faults
    this.#size = nodes ?? this.#random.integer(100, 300)
    this.#endMs = seconds * 1_000
    const config = parseRoutingOptions({
      hangAfter: '500ms',
      ejectFor: ejectMs,
      ...(this.#random.fork('bound').chance(0.5) ? { loadFactor: 1.25 } : {}),
    })
    this.#gateways = Array.from({ length: this.#random.integer(2, 4) }, (_, item) => {
      const places = new SharedPlaces({ maxPlaces: 100_000, renewMs: 300_000 }, () => {})
      const random = this.#random.fork(`gateway ${item}`)
      return {
        name: `g${item}`,
        places,
        policy: new GatewayPolicy(config, { hash, random, nowMs: 0, places }),
        failures: new Map(),
        batches: 0,
      }
    })
  }

  run(): GatewayReport {
    for (let i = 0; i < this.#size; i++) this.#join()
    this.#tellAll(0)
    for (; this.#nowMs < this.#endMs && this.#violation === undefined; this.#nowMs += stepMs) {
      for (const happen of this.#plan.get(this.#nowMs) ?? []) happen()
      this.#plan.delete(this.#nowMs)
      if (this.#faults.length > 0 && this.#random.chance(0.02)) this.#disturb(this.#random.pick(this.#faults))
      for (const gateway of this.#gateways) this.#share(gateway)
      for (let i = 0; i < requestsPerStep; i++) this.#request()
      if (this.#nowMs % 1_000 === 0) this.#checkLoads()
    }
    return {
      seed: this.#options.seed,
      nodes: this.#size,
      ...(this.#violation === undefined ? {} : { violation: this.#violation }),
      virtualMs: this.#nowMs,
      messages: this.#requests,
      ejections: this.#ejections,
      moves: this.#moves,
      loadMax: this.#maxLoad,
    }
  }

  #after(delayMs: number, happen: () => void): void {
    const atMs = this.#nowMs + Math.max(stepMs, Math.ceil(delayMs / stepMs) * stepMs)
    this.#plan.set(atMs, [...(this.#plan.get(atMs) ?? []), happen])
  }

  #broken(rule: string): void {
    this.#violation ??= `at ${this.#nowMs} ms: ${rule}`
  }

  #join(): void {
    const id = `i${this.#joined++}`
    const revision = this.#joined
    const entry = instanceOf(id, {
      service: 'simulated',
      registrationRevision: revision,
      revision,
      registeredAtMs: this.#nowMs,
    })
    const unwellMs = Number.NEGATIVE_INFINITY
    this.#instances.set(id, {
      entry,
      condition: 'well',
      sinceMs: this.#nowMs,
      unwellMs,
      ejections: new Map(),
    })
  }

  /** Each gateway hears of the instances of now, after a delay of its own. */
  #tellAll(maxDelayMs: number): void {
    const entries = [...this.#instances.values()].map(({ entry }) => entry)
    for (const { policy } of this.#gateways) {
      if (maxDelayMs === 0) policy.setInstances(entries, this.#nowMs)
      else {
        // News of one store come in order: the newest counts.
        const delayMs = this.#random.integer(0, maxDelayMs)
        this.#after(delayMs, () =>
          policy.setInstances(
            [...this.#instances.values()].map(({ entry }) => entry),
            this.#nowMs,
          ),
        )
      }
    }
  }

  #disturb(fault: GatewayFault): void {
    if (fault === 'join') {
      this.#join()
      this.#tellAll(maxNewsMs)
      return
    }
    const well = [...this.#instances.values()].filter(({ condition }) => condition === 'well')
    if (well.length <= (1 - maxUnwell) * this.#instances.size || well.length < this.#size / 2) return
    const instance = this.#random.pick(well)
    if (fault === 'leave') this.#remove(instance)
    else {
      this.#turn(instance, fault)
      if (fault === 'crash') this.#after(ttlMs, () => this.#remove(instance))
      else this.#after(this.#random.integer(1_000, 40_000), () => this.#turn(instance, 'well'))
    }
  }

  #remove({ entry }: Instance): void {
    this.#instances.delete(entry.id)
    this.#tellAll(maxNewsMs)
  }

  #turn(instance: Instance, condition: Condition): void {
    if (instance.condition !== 'well') instance.unwellMs = this.#nowMs
    instance.condition = condition
    instance.sinceMs = this.#nowMs
    if (condition !== 'well') instance.ejections.clear()
  }

  /** What a gateway tells reaches all, itself included, in one order. */
  #share(gateway: Gateway): void {
    const { policy, places, name } = gateway
    policy.offerDisplaced(1_000, this.#nowMs)
    const batch = `${name}-${gateway.batches}`
    const told = places.take(batch, 1_000)
    if (told === undefined) return
    gateway.batches += 1
    this.#after(50, () => {
      for (const other of this.#gateways)
        other.policy.learn(other.places.hear(batch, told, this.#nowMs), this.#nowMs)
    })
  }

  #request(): void {
    const user = this.#random.integer(0, this.#size * usersPerInstance - 1)
    this.#requests += 1
    const identity = { kind: 'user', key: `user:${user}`, address: '' } as const
    this.#attempt(this.#random.pick(this.#gateways), user, {
      identity,
      isUpgrade: false,
      failedIds: new Set(),
      keepSession: false,
    })
  }

  #attempt(gateway: Gateway, user: number, question: RouteQuestion): void {
    const { policy } = gateway
    const sentMs = this.#nowMs
    for (const { instance } of policy.ejectSilent(sentMs)) this.#ejected(gateway, instance.id)
    const route = policy.route(question, sentMs)
    if (route.kind === 'none') return this.#broken(`no instance for a request (${route.cause})`)
    this.#checkPlace(gateway, user, question, route)
    policy.commit(question, route, sentMs)
    const { id } = route.instance
    const target = this.#requests % 2 === 0 ? '/feed' : '/profile'
    const condition = this.#instances.get(id)?.condition ?? 'crash'
    policy.sent(id, sentMs)
    policy.count(id, 'requests', 1)
    this.#after(replyMs[condition], () => {
      const hasReply = replies(condition)
      policy.count(id, 'requests', -1)
      policy.settled(
        id,
        { sentMs, outcome: hasReply ? 'replied' : 'failed', tellsLatency: true },
        this.#nowMs,
      )
      const outcome = hasReply ? 'success' : condition === 'crash' ? 'refused' : 'failure'
      const scope = policy.scopeOf({ target }, question.identity)
      if (policy.record(id, outcome, condition, this.#nowMs, scope)) this.#ejected(gateway, id)
      gateway.failures.set(id, hasReply ? [] : [...(gateway.failures.get(id) ?? []), { user, target }])
      this.#checkEjected(gateway, id)
      if (hasReply && this.#options.hasFailingRoute === true && this.#random.chance(0.01))
        this.#failRoute(gateway, id)
      if (hasReply || question.failedIds.size + 1 >= maxAttempts) return
      const failedIds = new Set([...question.failedIds, id])
      this.#attempt(gateway, user, { ...question, failedIds, keepSession: condition !== 'crash' })
    })
  }

  #failRoute(gateway: Gateway, id: string): void {
    const { policy } = gateway
    for (let user = 0; user < maxFailures; user++) {
      const scope = policy.scopeOf(
        { target: `/pay/${user}` },
        { kind: 'user', key: `user:${user}`, address: '' },
      )
      if (policy.record(id, 'failure', 'status 502', this.#nowMs, scope)) this.#ejected(gateway, id)
    }
  }

  #checkEjected({ name, policy, failures }: Gateway, id: string): void {
    const failed = failures.get(id) ?? []
    const isSpread = (by: 'user' | 'target'): boolean => failed.some((each) => each[by] !== failed[0]?.[by])
    if (failed.length !== maxFailures || !isSpread('user') || !isSpread('target')) return
    const views = policy.view(this.#nowMs)
    const mayEject = views.filter(({ state }) => state === 'ejected').length < Math.floor(views.length / 2)
    if (mayEject && views.some((view) => view.id === id && view.state === 'up'))
      this.#broken(`${name} keeps ${id}, which fails several users on several routes`)
  }

  /** Only an instance that is or was just unwell may be ejected, and the longer it stays so, the more rarely. */
  #ejected(gateway: Gateway, id: string): void {
    this.#ejections += 1
    const instance = this.#instances.get(id)
    if (instance === undefined) return
    if (instance.condition === 'well') {
      const wellMs = this.#nowMs - instance.unwellMs
      if (wellMs > 2 * replyMs.hang)
        this.#broken(`${gateway.name} ejects ${id}, which has been healthy for ${wellMs} ms`)
      return
    }
    const count = (instance.ejections.get(gateway) ?? 0) + 1
    instance.ejections.set(gateway, count)
    // Each ejection is twice as long as the one before, less a fifth at most.
    const unwellMs = this.#nowMs - instance.sinceMs
    const maxCount = 1 + Math.floor(Math.log2(1 + unwellMs / (0.8 * ejectMs)))
    if (count > maxCount)
      this.#broken(`${gateway.name} has ejected ${id} ${count} times within ${unwellMs} ms, not ${maxCount}`)
  }

  #checkPlace(
    gateway: Gateway,
    user: number,
    question: RouteQuestion,
    route: Extract<Route, { kind: 'to' }>,
  ): void {
    const cause = route.movedFrom?.cause
    const isRebalanced = cause === 'full' && route.reason === 'balanced'
    // It steps aside for this one request.
    if ((cause === 'full' && !isRebalanced) || (cause === 'failed' && question.keepSession)) return
    const before = this.#places.get(user)
    const instance = route.instance.id
    const forMs = this.#nowMs - (before?.sinceMs ?? this.#nowMs)
    if (before?.instance === instance) {
      before.isSettled ||= forMs > agreeMs
      return
    }
    this.#places.set(user, { instance, sinceMs: this.#nowMs, isSettled: false })
    this.#sessionsDue += 1 / this.#countReplying()
    if (before === undefined) return
    this.#moves += 1
    if (isRebalanced && before.sinceMs < route.instance.registeredAtMs + maxJoinMs) return
    if (!before.isSettled || question.failedIds.has(before.instance)) return
    const view = gateway.policy.view(this.#nowMs).find(({ id }) => id === before.instance)
    if (view?.state === 'up')
      this.#broken(
        `${gateway.name} sends user ${user} to ${instance} (${route.reason}), who has been at ${before.instance} for ${forMs} ms`,
      )
  }

  #countReplying(): number {
    let count = 0
    for (const { condition } of this.#instances.values()) if (replies(condition)) count += 1
    return count
  }

  #checkLoads(): void {
    const counts = new Map<string, number>()
    for (const { instance } of this.#places.values())
      if (this.#instances.has(instance)) counts.set(instance, (counts.get(instance) ?? 0) + 1)
    const mean = this.#places.size / this.#instances.size
    const most = Math.max(0, ...counts.values())
    if (mean > 1) this.#maxLoad = Math.max(this.#maxLoad, most / mean)
    // Only `loadFactor` makes a gateway look at the sessions that an instance has already.
    const isBounded = this.#gateways.some(({ policy }) => policy.config.loadFactor !== undefined)
    const share = isBounded ? mean : Math.max(mean, this.#sessionsDue)
    if (most > loadBound.factor * share + loadBound.more)
      this.#broken(`${most} sessions are on one instance, whose share is ${share.toFixed(1)}`)
  }
}

function replies(condition: Condition): boolean {
  return condition === 'well' || condition === 'slow'
}

export const machine: MachineSim = {
  faults: gatewayFaults,
  nodes: [20, 500],
  run: (options: MachineRun<GatewayFault>, { key }) =>
    simulateGateways({
      ...options,
      hash: key,
      hasFailingRoute: options.seed % 2 === 0,
    }),
}

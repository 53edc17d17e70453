import { type SocketIoRequest, socketIoRequest } from '../../../core/base/socket-io-request.ts'
import type { ProxyRequest } from '../../../core/contracts/http.ts'
import type { Random } from '../../../core/contracts/world.ts'
import { isEligible, type ServiceInstance } from '../../discovery/discovery-types.ts'
import { HashRing } from '../../../protocols/ring/hash-ring.ts'
import type { KeyHash } from '../../../protocols/ring/key-hash.ts'
import {
  type Balancer,
  type Candidate,
  createBalancer,
  placeOnRing,
} from '../../discovery/balancing-policies.ts'
import { type RequestScope, routeOf } from '../../discovery/failure-spread.ts'
import { LatencyAverages } from '../../discovery/latency-averages.ts'
import { type OutcomeOfAttempt, OutlierEjection } from '../../discovery/outlier-ejection.ts'
import type { ManageLimit } from '../admission/client-limits.ts'
import { AdmissionControl } from '../admission/admission.ts'
import {
  type ClientIdentity,
  identifyClient,
  maxIdentityLength,
  sessionKey,
} from '../clients/client-identity.ts'
import { isHashed, type RoutingConfig } from '../gateway-options.ts'
import { Hedging } from './hedging.ts'
import { InstanceLoads } from './instance-loads.ts'
import { type Priority, roomOf } from '../admission/load-shedding.ts'
import { RetryBudget } from '../../resilience/retry-budget.ts'
import { type Session, SessionTable } from './session-table.ts'
import type { Places, SharedPlaces } from './shared-places.ts'
import { SlowStart, type SlowStartOptions } from './slow-start.ts'
import { clientIdOfSession, cookiePrefix, sessionOfClientId, StickyCookie } from '../clients/sticky-cookie.ts'
import { TokenIdentity } from '../clients/token-identity.ts'

/** Loads are bounded by their own means; so few points that ten thousand instances fit. */
const ringPoints = 150

/** Why a sticky session moved to another instance. */
export type MoveCause = 'gone' | 'ejected' | 'draining' | 'unhealthy' | 'full' | 'failed'

/**
 * Why the gateway chose an instance:
 * - `owner`: it hosts the request's actor.
 * - `session`: it has the client's sticky session.
 * - `cookie`: the client's cookie names it.
 * - `shared`: another gateway placed the session there.
 * - `balanced`: the load balancer picked it.
 * - `moved`: the session's previous instance was unusable.
 * - `panic`: all instances are ejected or unhealthy, so health was ignored.
 */
export type RouteReason = 'owner' | 'session' | 'cookie' | 'shared' | 'balanced' | 'moved' | 'panic'

export type Route =
  | {
      readonly kind: 'to'
      readonly instance: ServiceInstance
      readonly reason: RouteReason
      readonly movedFrom?: { readonly instanceId: string; readonly cause: MoveCause }
    }
  | {
      readonly kind: 'none'
      readonly cause: 'no-instances' | 'all-draining-or-unhealthy' | 'all-full' | 'all-failed'
    }

export interface RouteQuestion {
  readonly identity: ClientIdentity
  readonly isUpgrade: boolean
  readonly socketIo?: SocketIoRequest | undefined
  /** Instances that this request has been sent to in vain. */
  readonly failedIds: ReadonlySet<string>
  /** The last failure left open whether the instance is well: the session stays with it and only this request goes elsewhere. */
  readonly keepSession: boolean
  /** Default `normal`. */
  readonly priority?: Priority
  /** The instance that hosts the request's actor. */
  readonly ownerId?: string | undefined
}

/** An instance as the gateway sees it now. */
export interface InstanceView {
  readonly id: string
  readonly address: string
  readonly state: 'up' | 'draining' | 'unhealthy' | 'ejected' | 'standby'
  readonly requests: number
  readonly tunnels: number
  readonly sessions: number
  readonly ejectedForMs?: number
  readonly ejectionCause?: string
  /** During slow start, the fraction of its normal share of new sessions that the instance gets. */
  readonly startShare?: number
}

/** An attempt whose reply began, failed, or was not waited for: because the client left, or because another instance was faster. */
export interface SettledAttempt {
  readonly sentMs: number
  readonly outcome: 'replied' | 'failed' | 'abandoned' | 'overtaken'
  /** False where the time until the reply depends on the client, as with a long upload. */
  readonly tellsLatency: boolean
}

export interface PolicyDependencies {
  readonly manage?: ManageLimit | undefined
  readonly hash: KeyHash
  readonly random: Pick<Random, 'float' | 'bytes'>
  readonly nowMs: number
  /** What the gateways tell each other. Default: they do not. */
  readonly places?: SharedPlaces | undefined
}

/** For so long after an instance joined, gateways tell each other which sessions stay elsewhere. */
const settleMs = 2_000
/** By default, socket.io answers an idle poll after 25 s, and the client polls again. */
const maxPollMs = 30_000

/** Everything that decides where a request goes. Does no I/O; time and randomness are given. */
export class GatewayPolicy {
  readonly sessions: SessionTable
  readonly retries: RetryBudget
  readonly admission: AdmissionControl
  readonly hedging: Hedging
  readonly #random: Pick<Random, 'float' | 'bytes'>
  readonly #hash: KeyHash
  readonly #ring: HashRing
  readonly #ejection: OutlierEjection
  readonly #slowStart: SlowStart
  readonly #latencies = new LatencyAverages()
  readonly #loads = new InstanceLoads()
  readonly #places: SharedPlaces | undefined
  #config: RoutingConfig
  #balancer: Balancer
  #cookie: StickyCookie | undefined
  #token: TokenIdentity | undefined
  #instances = new Map<string, ServiceInstance>()
  /** Some of them may be given new work. */
  #hasEligible = false
  /** When they changed last. */
  #changedMs = Number.NEGATIVE_INFINITY
  /** Sessions that may have to be told to the other gateways since then. */
  #unchecked: Iterator<Session, void> | undefined
  #silenceCheckedMs = Number.NEGATIVE_INFINITY

  constructor(config: RoutingConfig, { hash, random, nowMs, places, manage }: PolicyDependencies) {
    this.#config = config
    this.#hash = hash
    this.#random = random
    this.#places = places
    this.#ring = new HashRing(hash, { virtualNodes: ringPoints })
    this.#ejection = new OutlierEjection(config.ejection, random)
    this.#slowStart = new SlowStart(this.#slowStartOptions())
    this.sessions = new SessionTable(config.sessions)
    this.retries = new RetryBudget(config.retryBudget, nowMs)
    this.admission = new AdmissionControl(config.admission, hash, manage)
    this.hedging = new Hedging(config.hedgeAfter)
    this.#balancer = this.#createBalancer()
    this.#cookie = config.cookie && new StickyCookie(config.cookie)
    this.#token = config.token && new TokenIdentity(config.token)
  }

  get config(): RoutingConfig {
    return this.#config
  }

  get size(): number {
    return this.#instances.size
  }

  /** Other options from now on. Sessions, loads, ejections and what clients have used up stay. */
  reconfigure(config: RoutingConfig): void {
    const { balancer, loadFactor } = this.#config
    this.#config = config
    if (config.balancer !== balancer || config.loadFactor !== loadFactor)
      this.#balancer = this.#createBalancer()
    this.#ejection.reconfigure(config.ejection)
    this.#slowStart.reconfigure(this.#slowStartOptions())
    this.sessions.reconfigure(config.sessions)
    this.retries.reconfigure(config.retryBudget)
    this.admission.reconfigure(config.admission)
    this.hedging.reconfigure(config.hedgeAfter)
    this.#cookie = config.cookie && new StickyCookie(config.cookie)
    this.#cookie?.setInstances(new Set(this.#instances.keys()))
    this.#token = config.token && new TokenIdentity(config.token)
  }

  /** The service's instances now, in place of those before. */
  setInstances(instances: readonly ServiceInstance[], nowMs: number): void {
    const ids = new Set(instances.map(({ id }) => id))
    this.#slowStart.retain(ids, nowMs)
    for (const instance of instances) this.#noticeReturn(instance, nowMs)
    this.#instances = new Map(instances.map((instance) => [instance.id, instance]))
    this.#hasEligible = instances.some(isEligible)
    this.#ejection.retain(ids)
    this.#latencies.retain(ids)
    this.#loads.retain(ids)
    this.#cookie?.setInstances(ids)
    const weighted = instances.filter(({ weight }) => weight > 0)
    placeOnRing(this.#ring, new Map(weighted.map(({ id, weight }) => [id, weight])))
    this.#changedMs = nowMs
    if (this.#places === undefined) return
    this.#unchecked = this.sessions.usedUntil(nowMs)
    this.#places.wake()
  }

  /** `wallMs`: tokens and cookies end by the clock on the wall. */
  identify(request: ProxyRequest, wallMs: number): ClientIdentity {
    const identity = this.#clientOf(request, wallMs)
    if (!this.#usesCookie(identity)) return identity
    // The cookie decides only the session. Limits and actor rules still see the user.
    const cookie = identity.cookie ?? this.#cookie?.read(request.headers, wallMs)
    return cookie === undefined
      ? identity
      : { ...identity, cookie, session: sessionOfClientId(cookie.clientId) }
  }

  /** For {@link record}. */
  scopeOf({ target }: Pick<ProxyRequest, 'target'>, identity: ClientIdentity): RequestScope {
    return { route: routeOf(target), client: sessionKey(identity) }
  }

  /** For {@link route}. */
  socketIoOf({ target }: ProxyRequest): SocketIoRequest | undefined {
    return socketIoRequest(target)
  }

  #usesCookie({ kind }: ClientIdentity): boolean {
    if (this.#cookie === undefined || kind === 'address') return false
    return kind === 'cookie' || this.#config.sticky
  }

  #clientOf(request: ProxyRequest, wallMs: number): ClientIdentity {
    const { identity: options, balancer, userOf } = this.#config
    const claimed = identifyClient(request, options)
    const { address } = claimed
    if (balancer === 'ip-hash') return { kind: 'address', key: `address:${address}`, address }
    const user = userOf?.(request) ?? this.#token?.userOf(request.headers, wallMs)
    if (user !== undefined && user !== '' && user.length <= maxIdentityLength)
      return { kind: 'user', key: `user:${user}`, address, isVerified: true }
    if (claimed.kind !== 'address' || this.#cookie === undefined) return claimed
    const cookie = this.#cookie.read(request.headers, wallMs)
    const clientId = cookie?.clientId ?? Buffer.from(this.#random.bytes(12)).toString('base64url')
    return { kind: 'cookie', key: cookiePrefix + clientId, address, cookie }
  }

  /** Set when a token must be verified before {@link identify} can tell its user. Never rejects. */
  checkToken(request: ProxyRequest, wallMs: number): Promise<void> | undefined {
    return this.#token?.check(request.headers, wallMs)
  }

  /** The `Set-Cookie` for a reply of this instance, if the client needs one. */
  cookieFor(
    request: ProxyRequest,
    identity: ClientIdentity,
    instanceId: string,
    wallMs: number,
  ): string | undefined {
    if (!this.#usesCookie(identity)) return undefined
    const isSecure =
      request.isSecure === true ||
      (request.headers['x-forwarded-proto'] === 'https' &&
        this.#config.identity.trustedProxies.hasText(request.remoteAddress))
    const key = sessionKey(identity)
    // A request that only steps aside does not take its session along.
    const place = this.sessions.placeOf(key) ?? identity.cookie?.instanceId ?? instanceId
    return this.#cookie?.renewed(clientIdOfSession(key), identity.cookie, place, isSecure, wallMs)
  }

  /** Where this request goes. Changes nothing: {@link commit} does. */
  route(question: RouteQuestion, nowMs: number): Route {
    const owner = question.ownerId === undefined ? undefined : this.#instances.get(question.ownerId)
    if (
      owner !== undefined &&
      isEligible(owner) &&
      this.#obstacleTo(owner.id, undefined, question, nowMs) === undefined
    )
      return { kind: 'to', instance: owner, reason: 'owner' }
    let movedFrom: { readonly instanceId: string; readonly cause: MoveCause } | undefined
    for (const { instanceId, session, reason } of this.#placesOf(question.identity, nowMs)) {
      const obstacle = this.#obstacleTo(instanceId, session, question, nowMs)
      if (obstacle === undefined)
        return (
          (session && this.#routeHome(session, question, nowMs)) ?? {
            kind: 'to',
            instance: this.#instances.get(instanceId) as ServiceInstance,
            reason,
          }
        )
      movedFrom ??= { instanceId, cause: obstacle }
    }
    const chosen = this.#choose(question, nowMs)
    if (chosen.kind === 'none' || movedFrom === undefined) return chosen
    if (chosen.instance.id === movedFrom.instanceId) return chosen
    return { ...chosen, reason: chosen.reason === 'panic' ? 'panic' : 'moved', movedFrom }
  }

  /** The request is being sent along `route`: the session is there from now on, unless it only steps aside for this request. */
  commit(question: RouteQuestion, route: Route, nowMs: number): Session | undefined {
    if (!this.#config.sticky || route.kind === 'none' || route.reason === 'owner') return undefined
    const key = sessionKey(question.identity)
    const { id } = route.instance
    const cause = route.movedFrom?.cause
    const isDetour =
      (cause === 'full' && route.reason !== 'balanced') || (cause === 'failed' && question.keepSession)
    const own = this.sessions.find(key, nowMs)
    const isNews = own === undefined || own.instanceId !== id || own.usedMs <= this.#changedMs
    if (isDetour || own?.instanceId === id) this.sessions.touch(key, nowMs)
    else this.sessions.bind(key, id, nowMs)
    if (isDetour) return undefined
    this.#share(key, id, isNews, nowMs)
    const session = own?.instanceId === id ? own : this.sessions.find(key, nowMs)
    if (session !== undefined && question.socketIo !== undefined) session.polledMs = nowMs
    return session
  }

  /** Looks at sessions that were there before the instances changed, and offers those that other gateways would not find. False: none is left. */
  offerDisplaced(maxCount: number, nowMs: number): boolean {
    for (let i = 0; i < maxCount && this.#unchecked !== undefined; i++) {
      const { value } = this.#unchecked.next()
      if (value === undefined) this.#unchecked = undefined
      else this.#share(value.key, value.instanceId, true, nowMs)
    }
    return this.#unchecked !== undefined
  }

  /** Another gateway told where these sessions are. */
  learn(places: Places, nowMs: number): void {
    for (const [key, instanceId] of places) {
      const own = this.sessions.find(key, nowMs)
      if (own === undefined || own.instanceId === instanceId || own.tunnels > 0) continue
      if (this.#instances.has(instanceId)) this.sessions.bind(key, instanceId, nowMs)
    }
  }

  /** What came of an attempt on the instance. True when it has been ejected for it. */
  record(
    instanceId: string,
    outcome: OutcomeOfAttempt,
    cause: string,
    nowMs: number,
    scope?: RequestScope,
  ): boolean {
    const isEjected = this.#ejection.record(instanceId, outcome, cause, nowMs, scope)
    // It gets no requests now, so no reply could clear its silence before it comes back.
    if (isEjected) this.#loads.forgive(instanceId)
    return isEjected
  }

  /** An attempt begins. {@link settled} ends it. */
  sent(instanceId: string, nowMs: number): void {
    this.#loads.sent(instanceId, nowMs)
    this.admission.latency.sent()
  }

  settled(instanceId: string, { sentMs, outcome, tellsLatency }: SettledAttempt, nowMs: number): void {
    const latencyMs = nowMs - sentMs
    const hasReply = outcome === 'replied'
    if (hasReply && tellsLatency) this.hedging.replied(latencyMs)
    if (hasReply) this.#loads.replied(instanceId, nowMs)
    else
      this.#loads.gaveUp(instanceId, outcome === 'overtaken' || latencyMs >= (this.#config.hangAfterMs ?? 0))
    const { balancer, admission } = this.#config
    const isCounted = hasReply && tellsLatency && admission.latencyTargetMs !== undefined
    this.admission.latency.settled(isCounted ? latencyMs : undefined, nowMs)
    if (balancer !== 'least-latency' || outcome === 'abandoned' || !tellsLatency) return
    if (this.#instances.has(instanceId)) this.#latencies.record(instanceId, latencyMs, !hasReply, nowMs)
  }

  /** Ejects instances that do not reply any more (`hangAfter`), and returns them with the cause. */
  ejectSilent(nowMs: number): readonly { readonly instance: ServiceInstance; readonly cause: string }[] {
    const { hangAfterMs } = this.#config
    if (hangAfterMs === undefined || nowMs - this.#silenceCheckedMs < hangAfterMs / 10) return []
    this.#silenceCheckedMs = nowMs
    const cause = `no reply for ${hangAfterMs} ms`
    return this.#loads.silent(hangAfterMs, nowMs).flatMap((id) => {
      const instance = this.#instances.get(id)
      if (instance === undefined) return []
      // One that may not be ejected yet stays suspect: it gets requests, and a reply clears it.
      if (!this.#ejection.isEjected(id, nowMs))
        return this.record(id, 'refused', cause, nowMs) ? [{ instance, cause }] : []
      this.#loads.forgive(id)
      return []
    })
  }

  /** Requests or tunnels that began (+1) or ended (-1) on the instance. */
  count(instanceId: string, what: 'requests' | 'tunnels', change: 1 | -1): void {
    this.#loads.count(instanceId, what, change)
    if (change < 0 && !this.#instances.has(instanceId)) this.#loads.retain(this.#instances)
  }

  /** Ordered by id. */
  view(nowMs: number): InstanceView[] {
    const views = [...this.#instances.values()].map((instance) => this.#viewOf(instance, nowMs))
    return views.sort((a, b) => (a.id < b.id ? -1 : 1))
  }

  #createBalancer(): Balancer {
    return createBalancer(this.#config.balancer, {
      random: this.#random,
      ring: this.#ring,
      sessionsOn: (id) => this.sessions.countOn(id),
      loadFactor: this.#config.loadFactor,
    })
  }

  #slowStartOptions(): SlowStartOptions {
    const { slowStartMs, sticky } = this.#config
    return { lengthMs: slowStartMs, settleMs: sticky && this.#places !== undefined ? settleMs : 0 }
  }

  /** A new process, or a recovery that the registry knows of, begins with a clean record. */
  #noticeReturn(instance: ServiceInstance, nowMs: number): void {
    const { id, registrationRevision } = instance
    const before = this.#instances.get(id)
    if (before === undefined) return
    const isOther = before.registrationRevision !== registrationRevision
    const isWell = before.health.state === 'unhealthy' && instance.health.state === 'healthy'
    if (isOther || isWell) {
      this.#ejection.forget(id)
      this.#latencies.forget(id)
      this.#loads.forgive(id)
    }
    // Where none could be used, none is to be spared.
    if (this.#hasEligible && (isOther || (!isEligible(before) && isEligible(instance))))
      this.#slowStart.begin(id, nowMs)
  }

  /** Where the client's session may be, the likeliest place first. */
  #placesOf(identity: ClientIdentity, nowMs: number): readonly Place[] {
    if (!this.#config.sticky) return []
    const key = sessionKey(identity)
    const own = this.sessions.find(key, nowMs)
    const places: Place[] = []
    // A user's devices share a session, so the cookie of one may be out of date.
    const isOutranked = !key.startsWith(cookiePrefix) && (own ?? this.#places?.find(key)) !== undefined
    const named = isOutranked ? undefined : identity.cookie?.instanceId
    if (named !== undefined && named !== own?.instanceId) places.push({ instanceId: named, reason: 'cookie' })
    if (own !== undefined) places.push({ instanceId: own.instanceId, session: own, reason: 'session' })
    const told = places.length === 0 ? this.#places?.find(key) : undefined
    if (told !== undefined && this.#instances.has(told)) places.push({ instanceId: told, reason: 'shared' })
    return places
  }

  /** Tells the other gateways of the session, unless they know or would choose the same instance. `isNews`: it began, moved, or the instances have changed. */
  #share(key: string, instanceId: string, isNews: boolean, nowMs: number): void {
    const places = this.#places
    if (places === undefined || key.startsWith(cookiePrefix)) return
    const told = places.find(key)
    if (told === undefined && (!isNews || this.#homeOf(key) === instanceId)) return
    const instance = this.#instances.get(instanceId)
    if (instance === undefined || !isEligible(instance) || places.isKnown(key, instanceId, nowMs)) return
    places.offer(key, instanceId)
  }

  /** Where every gateway would look for a client of which it knows nothing, were no instance ejected, full or new. With a bound on sessions each would choose by those that it has itself. */
  #homeOf(key: string): string | undefined {
    const { balancer, loadFactor } = this.#config
    return isHashed(balancer) && loadFactor === undefined ? this.#firstOnRing(key)?.id : undefined
  }

  #firstOnRing(key: string): ServiceInstance | undefined {
    for (const id of this.#ring.walk(key)) {
      const instance = this.#instances.get(id)
      if (instance !== undefined && isEligible(instance)) return instance
    }
    return undefined
  }

  /**
   * With `loadFactor`, moves a quiet session to an instance that came after it and lacks its share. Only the
   * session's first instance on the ring qualifies, so gateways with different counts never pull it to and fro.
   */
  #routeHome(session: Session, question: RouteQuestion, nowMs: number): Route | undefined {
    const { balancer, loadFactor, sessions } = this.#config
    if (loadFactor === undefined || !isHashed(balancer)) return undefined
    if (nowMs - this.#changedMs > sessions.idleMs) return undefined
    if (session.tunnels + session.requests > 0 || isPolling(session, question, nowMs)) return undefined
    const { key, instanceId, boundMs } = session
    const home = this.#firstOnRing(key)
    if (home === undefined || home.id === instanceId) return undefined
    if (boundMs >= (this.#slowStart.openedMs(home.id) ?? -Infinity)) return undefined
    if (this.#obstacleTo(home.id, undefined, question, nowMs) !== undefined) return undefined
    if (this.#surplusOf(home.id, nowMs) > -1 || this.#surplusOf(instanceId, nowMs) <= 0) return undefined
    return { kind: 'to', instance: home, reason: 'balanced', movedFrom: { instanceId, cause: 'full' } }
  }

  /** The instance's sessions, minus its share of all. */
  #surplusOf(instanceId: string, nowMs: number): number {
    const eligible = [...this.#instances.values()].filter(isEligible)
    const sessions = eligible.reduce((sum, { id }) => sum + this.sessions.countOn(id), 0)
    const weights = eligible.reduce((sum, { weight }) => sum + weight, 0)
    const weight = (this.#instances.get(instanceId)?.weight ?? 0) * this.#startShare(instanceId, nowMs)
    return this.sessions.countOn(instanceId) - (sessions * weight) / weights
  }

  #choose(question: RouteQuestion, nowMs: number): Route {
    if (this.#instances.size === 0) return { kind: 'none', cause: 'no-instances' }
    const eligible = [...this.#instances.values()].filter(this.#hasEligible ? isEligible : isLastResort)
    if (eligible.length === 0) return { kind: 'none', cause: 'all-draining-or-unhealthy' }
    const untried = eligible.filter(({ id }) => !question.failedIds.has(id))
    if (untried.length === 0) return { kind: 'none', cause: 'all-failed' }
    const open = untried.filter(({ id }) => !this.#isFull(id, question.priority))
    if (open.length === 0) return { kind: 'none', cause: 'all-full' }
    const sound = open.filter(({ id }) => !this.#ejection.isEjected(id, nowMs))
    const key = sessionKey(question.identity)
    const candidates = this.#candidates(sound.length > 0 ? sound : open, key, nowMs)
    const picked = this.#balancer.pick(candidates, key) as Candidate
    return {
      kind: 'to',
      instance: this.#instances.get(picked.id) as ServiceInstance,
      reason: sound.length > 0 && this.#hasEligible ? 'balanced' : 'panic',
    }
  }

  /**
   * What keeps the session from staying where it is. A draining instance keeps a session while it holds a tunnel of it, but is given no new
   * tunnel; so a client that is told to go away comes back elsewhere. A polling socket.io connection counts as a tunnel.
   */
  #obstacleTo(
    instanceId: string,
    session: Session | undefined,
    question: RouteQuestion,
    nowMs: number,
  ): MoveCause | undefined {
    const instance = this.#instances.get(instanceId)
    if (instance === undefined) return 'gone'
    if (question.failedIds.has(instance.id)) return 'failed'
    if (this.#ejection.isEjected(instance.id, nowMs)) return 'ejected'
    const { socketIo, isUpgrade } = question
    const isDraining = instance.state === 'draining'
    const opensTunnel = socketIo === undefined ? isUpgrade : socketIo === 'opens'
    // A draining instance fails its readiness check, too.
    if (!isDraining || opensTunnel || !isPolling(session, question, nowMs)) {
      if (instance.health.state === 'unhealthy' && this.#hasEligible) return 'unhealthy'
      if (isDraining && (opensTunnel || (session?.tunnels ?? 0) === 0)) return 'draining'
    }
    if (this.#isFull(instance.id, question.priority)) return 'full'
    return undefined
  }

  #isFull(instanceId: string, priority: Priority = 'normal'): boolean {
    const max = Math.max(1, Math.round(this.#config.maxRequestsPerInstance * roomOf[priority]))
    return this.#loads.of(instanceId).requests >= max
  }

  /** Those that start slowly have less weight. Where the client's key decides, they are left out for a part of the clients, which gets smaller. */
  #candidates(instances: readonly ServiceInstance[], key: string, nowMs: number): readonly Candidate[] {
    const { balancer } = this.#config
    const candidates: Candidate[] = []
    for (const { id, weight } of instances) {
      const share = this.#startShare(id, nowMs)
      if (share === 0 || (share < 1 && isHashed(balancer) && this.#hash(`${id} ${key}`) / 2 ** 32 >= share))
        continue
      const { requests, tunnels } = this.#loads.of(id)
      const latencyMs = balancer === 'least-latency' ? this.#latencies.of(id, nowMs) : 0
      candidates.push({ id, weight: weight * share, load: requests + tunnels, latencyMs })
    }
    return candidates.length > 0 ? candidates : instances.map(({ id, weight }) => ({ id, weight, load: 0 }))
  }

  #startShare(instanceId: string, nowMs: number): number {
    return this.#slowStart.shareOf(instanceId, this.#ejection.endOfEjectionMs(instanceId), nowMs)
  }

  #viewOf(instance: ServiceInstance, nowMs: number): InstanceView {
    const ejection = this.#ejection.ejection(instance.id, nowMs)
    const { requests, tunnels } = this.#loads.of(instance.id)
    const startShare = this.#startShare(instance.id, nowMs)
    return {
      id: instance.id,
      address: instance.address,
      state: stateOf(instance, ejection !== undefined),
      requests,
      tunnels,
      sessions: this.sessions.countOn(instance.id),
      ...(ejection === undefined
        ? {}
        : { ejectedForMs: ejection.untilMs - nowMs, ejectionCause: ejection.cause }),
      ...(startShare === 1 || ejection !== undefined ? {} : { startShare }),
    }
  }
}

interface Place {
  readonly instanceId: string
  readonly session?: Session
  readonly reason: RouteReason
}

function isPolling(session: Session | undefined, { socketIo }: RouteQuestion, nowMs: number): boolean {
  return socketIo === 'continues' || nowMs - (session?.polledMs ?? -Infinity) < maxPollMs
}

/** Not one that has yet to say that it is ready. */
function isLastResort({ state, weight, health }: ServiceInstance): boolean {
  return state === 'up' && weight > 0 && health.state === 'unhealthy'
}

function stateOf(instance: ServiceInstance, isEjected: boolean): InstanceView['state'] {
  if (instance.state === 'draining') return 'draining'
  if (isEjected) return 'ejected'
  if (instance.health.state !== 'healthy') return 'unhealthy'
  return instance.weight > 0 ? 'up' : 'standby'
}

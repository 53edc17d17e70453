import { pause } from '../../../core/contracts/waiting.ts'
import { Discovery } from '../discovery.ts'
import type { LiveSet, LiveSetState, Registration } from '../discovery-types.ts'
import { instanceKey, serviceRange, servicesPrefix } from '../instance-entry.ts'
import { checkLiveSets, type ObservedSet } from './live-sets-show-the-store.ts'
import type { InvariantViolation } from '../../../testing/invariants/violation.ts'
import type { WatchedRight } from '../../../testing/recipe-simulation/recipe-observations.ts'
import {
  insisted,
  repeatedly,
  succeeded,
  tried,
  untilClosing,
  type User,
  useWhile,
} from '../../../testing/recipe-simulation/user.ts'
import { type CreateWorkload, Workload } from '../../../testing/recipe-simulation/workload.ts'

const lossCodes = ['lost', 'lease-not-found', 'stale-token', 'conflict']

const serviceName = (number: number): string => `service${number}`
/** How long a live set may be out of touch with the store before it is stale. */
const staleAfterMs = 2_000

/** A simulation workload: instances register, update, report health, drain and leave, while observers watch them. */
class DiscoveryWorkload extends Workload<LiveSet> {
  readonly leavesNothingUnder = [servicesPrefix]
  readonly counts = { registered: 0, tookOver: 0, reregistered: 0, changed: 0, stale: 0 }
  readonly #observed: ObservedSet[] = []

  /** For the takeover test: registers an instance. Its process is killed, and `takeOver` waits until it is gone. */
  async take(user: User): Promise<void> {
    const discovery = new Discovery(user)
    const { ttlMs: ttl } = user.configuration
    const mortal = { service: 'succession', id: 'mortal', address: 'a:1', ttl }
    await insisted(user, () => discovery.register(mortal))
  }

  override async takeOver(user: User): Promise<void> {
    const set = new Discovery(user).watch('succession')
    await set.ready
    while (set.current.instances.length > 0 || set.current.revision === 0) await pause(user.world, 20)
    set.close()
  }

  async use(user: User): Promise<void> {
    await repeatedly(user, new Discovery(user), (discovery) => this.#registerOnce(user, discovery))
  }

  override async observe(user: User): Promise<void> {
    const discovery = new Discovery(user)
    for (let i = 1; i <= user.configuration.things; i++) {
      const set = discovery.watch(serviceName(i), { staleAfter: staleAfterMs })
      const name = `${user.name}/${set.service}`
      this.present.set(set, user.name)
      set.subscribe((state) => this.#observe(name, set.service, state))
    }
    await untilClosing(user)
    await discovery.close()
  }

  override hasConverged(): boolean {
    const { configuration, log } = this.stage
    return (
      this.present.size === configuration.observers * configuration.things &&
      [...this.present.keys()].every(({ service, current }) => {
        const { kvs } = log.model.range({ ...serviceRange(service), keysOnly: true })
        return !current.stale && current.instances.length === kvs.length
      })
    )
  }

  override judge(): InvariantViolation | undefined {
    const { configuration, log } = this.stage
    for (let i = 1; i <= configuration.things; i++) {
      const service = serviceName(i)
      const ofService = this.#observed.filter((each) => each.service === service)
      const violation = checkLiveSets(ofService, serviceRange(service), log.events)
      if (violation !== undefined) return violation
    }
    return undefined
  }

  override reached(): Readonly<Record<string, number>> {
    return { ...this.counts, sets: this.#observed.length }
  }

  #observe(observer: string, service: string, { instances, stale, revision }: LiveSetState): void {
    if (stale) this.counts.stale++
    const entries = instances.map(({ id, revision: changedAt }) => ({ id, revision: changedAt }))
    this.#observed.push({ observer, service, revision, entries })
  }

  async #registerOnce(user: User, discovery: Discovery): Promise<void> {
    const { random, configuration } = user
    const isFixed = random.chance(0.5)
    const options = {
      service: serviceName(random.integer(1, configuration.things)),
      ...(isFixed ? { id: `${user.name.split('.')[0]}` } : {}),
      address: `${user.name}.test:80`,
      ttl: configuration.ttlMs,
      takeOver: isFixed && random.chance(0.7),
      reregister: random.chance(0.7),
    }
    const registration = await tried(user, () => discovery.register(options), lossCodes)
    if (registration === undefined) return
    this.counts.registered++
    if (options.takeOver) this.counts.tookOver++
    this.#trackLease(user, registration)
    await useWhile(
      user,
      () => !registration.lost.aborted,
      async () => {
        const token = registration.instance.registrationRevision
        if (await this.#change(user, registration)) this.counts.changed++
        if (registration.instance.registrationRevision === token) return
        this.counts.reregistered++
        this.#trackLease(user, registration)
      },
    )
    user.observations.look()
    await succeeded(user, () => registration.deregister(), lossCodes)
    this.rounds++
  }

  #change({ random, ...user }: User, registration: Registration): Promise<boolean> {
    const call = random.pick([
      () => registration.update({ weight: random.integer(0, 10) }),
      () => registration.reportHealth(random.chance(0.7)),
      () => registration.drain(),
    ])
    return succeeded({ random, ...user }, call, ['closed', ...lossCodes])
  }

  /** Adds a registration to the observed leases. Ids belong to one user, so only its restart can take one over. */
  #trackLease(user: User, registration: Registration): void {
    const { service, id, lost, instance } = registration
    const token = instance.registrationRevision
    if (!registration.isRegistered) return
    const watched: WatchedRight = {
      name: `${service}/${id}`,
      token,
      fence: { key: instanceKey(service, id), token },
      lost,
      get isHeld() {
        return registration.isRegistered && registration.instance.registrationRevision === token
      },
    }
    user.observations.shared(user, watched)
  }
}

export const createWorkload: CreateWorkload = (stage) => new DiscoveryWorkload(stage)

import { Discovery } from '../discovery.ts'
import type { LiveSet, LiveSetState, Registration } from '../discovery-types.ts'
import { instanceKey, serviceRange, servicesPrefix } from '../instance-entry.ts'
import { checkLiveSets, type ObservedSet } from './live-sets-show-the-store.ts'
import type { InvariantViolation } from '../../../testing/invariants/violation.ts'
import { heldWhile } from '../../../testing/recipe-simulation/recipe-observations.ts'
import { lossCodes, type User } from '../../../testing/recipe-simulation/user.ts'
import { Workload } from '../../../testing/recipe-simulation/workload.ts'

const refusals = [...lossCodes, 'conflict']

/** How long a live set may be out of touch with the store before it is stale. */
const staleAfterMs = 2_000

/** A simulation workload: instances register, update, report health, drain and leave, while observers watch them. */
export class DiscoveryWorkload extends Workload<LiveSet> {
  readonly leavesNothingUnder = [servicesPrefix]
  readonly counts = { registered: 0, tookOver: 0, reregistered: 0, changed: 0, stale: 0, sets: 0 }
  readonly #observed: ObservedSet[] = []

  /** For the takeover test: registers an instance. Its process is killed, and `takeOver` waits until it is gone. */
  async take(user: User): Promise<void> {
    const discovery = new Discovery(user)
    const mortal = { service: 'succession', id: 'mortal', address: 'a:1', ttl: user.ttlMs }
    await user.insisted(() => discovery.register(mortal))
  }

  override async takeOver(user: User): Promise<void> {
    const set = new Discovery(user).watch('succession')
    await set.ready
    while (set.current.instances.length > 0 || set.current.revision === 0) await user.pause(20)
    set.close()
  }

  async use(user: User): Promise<void> {
    await user.repeatWith(new Discovery(user), (discovery) => this.#registerOnce(user, discovery))
  }

  override async observe(user: User): Promise<void> {
    const discovery = new Discovery(user)
    for (const service of this.namesOf('service')) {
      const set = discovery.watch(service, { staleAfter: staleAfterMs })
      this.present.set(set, user.name)
      set.subscribe((state) => this.#observe(`${user.name}/${service}`, service, state))
    }
    await user.observeWith(discovery)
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
    for (const service of this.namesOf('service')) {
      const ofService = this.#observed.filter((each) => each.service === service)
      const violation = checkLiveSets(ofService, serviceRange(service), this.stage.log.events)
      if (violation !== undefined) return violation
    }
    return undefined
  }

  #observe(observer: string, service: string, { instances, stale, revision }: LiveSetState): void {
    if (stale) this.counts.stale++
    const entries = instances.map(({ id, revision: changedAt }) => ({ id, revision: changedAt }))
    this.counts.sets++
    this.#observed.push({ observer, service, revision, entries })
  }

  async #registerOnce(user: User, discovery: Discovery): Promise<void> {
    const { random } = user
    const isFixed = random.chance(0.5)
    const options = {
      service: random.pick(this.namesOf('service')),
      ...(isFixed ? { id: `${user.name.split('.')[0]}` } : {}),
      address: `${user.name}.test:80`,
      ttl: user.ttlMs,
      takeOver: isFixed && random.chance(0.7),
      reregister: random.chance(0.7),
    }
    const registration = await user.tried(() => discovery.register(options), refusals)
    if (registration === undefined) return
    this.counts.registered++
    if (options.takeOver) this.counts.tookOver++
    this.#trackLease(user, registration)
    await user.useWhile(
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
    await user.succeeded(() => registration.deregister(), refusals)
    this.rounds++
  }

  #change(user: User, registration: Registration): Promise<boolean> {
    const call = user.random.pick([
      () => registration.update({ weight: user.random.integer(0, 10) }),
      () => registration.reportHealth(user.random.chance(0.7)),
      () => registration.drain(),
    ])
    return user.succeeded(call, ['closed', ...refusals])
  }

  /** Adds a registration to the observed leases. Ids belong to one user, so only its restart can take one over. */
  #trackLease(user: User, registration: Registration): void {
    const { service, id, lost, instance } = registration
    const token = instance.registrationRevision
    if (!registration.isRegistered) return
    const isHeld = () => registration.isRegistered && registration.instance.registrationRevision === token
    const fence = { key: instanceKey(service, id), token }
    user.observations.shared(user, heldWhile(isHeld, { name: `${service}/${id}`, token, fence, lost }))
  }
}

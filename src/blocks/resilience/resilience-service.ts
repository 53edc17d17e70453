import { channel } from 'node:diagnostics_channel'
import { detached } from '../../core/base/async-context.ts'
import { errorText } from '../../core/base/error-text.ts'
import { invalidArgument, refusal } from '../../core/contracts/errors.ts'
import type { Timer } from '../../core/contracts/world.ts'
import type { ConfigReader } from '../config/config-types.ts'
import { ConfigService, type ConfigServiceOptions } from '../config/config.ts'
import type { Requirements } from '../../core/block/guarantees.ts'
import { EntryLeases } from '../../core/leases/entry-leases.ts'
import { keySegment, randomId } from '../../core/block/names.ts'
import { ProcessReporter } from '../../core/block/process-reporter.ts'
import { Service } from '../../core/block/service.ts'
import {
  changedRules,
  levelIn,
  levelKey,
  orderMsMax,
  ordersFor,
  resilienceConfig,
  type Values,
} from './operator-orders.ts'
import type { PolicyRules, Sharing } from './policy-rules.ts'
import { CallLimit } from './call-limit.ts'
import { type CreateSharedLimit, type LimitRules, parseLimit } from './rate-limit.ts'
import { Policy, type PolicyOptions, type PolicyView } from './policy.ts'
import { reportsPrefix } from './cluster/policy-report.ts'
import { LoneFault, type ReportedRegistration } from './cluster/lone-fault.ts'
import { PolicyWatch } from './cluster/policy-watch.ts'
import { type BreakerChange, SharedBreaker } from './cluster/shared-breaker.ts'
import { SharedLimit } from './cluster/shared-limit.ts'

export const resilienceRequirements: Requirements = { recipe: 'resilience', needs: [] }

/** Name of the diagnostics channel on which each change of a breaker is published: a {@link BreakerEvent}. */
export const breakersChannel = 'althing.breakers'

export interface BreakerEvent extends BreakerChange {
  readonly policy: string
}

export interface ResilienceServiceOptions extends ConfigServiceOptions {
  /** Shown to operators. */
  readonly program?: string
}

export interface SharedPolicyOptions extends PolicyOptions {
  /** Reported as unhealthy while only this instance cannot reach the dependency, so that others do its work. For rules with `breaker.shared`. */
  readonly registration?: ReportedRegistration
}

interface Opened {
  readonly policy: Policy
  readonly rules: PolicyRules
  readonly watch: PolicyWatch
  readonly limit: PolicyRules['limit']
}

const limitsPrefix = '/althing/resilience/limits/'
const breakerEvents = channel(breakersChannel)

/**
 * Policies by name. What a program gives as rules are defaults: the configuration `resilience` can change them for all instances while they run, under the name of
 * the policy, and its key `level` switches off what can be done without. Rules with `shared` act for all instances together.
 */
export class ResilienceService extends Service {
  readonly #program: string
  readonly #config: ConfigService
  readonly #leases: EntryLeases
  readonly #id: string
  readonly #policies = new Map<string, Opened>()
  readonly #breakers = new Map<string, SharedBreaker>()
  #rules: ConfigReader | undefined
  #reporter: ProcessReporter | undefined
  /** When the next order of an operator ends. */
  #orderEnd: Timer | undefined

  constructor(options: ResilienceServiceOptions) {
    super('resilience', resilienceRequirements, options, [Policy])
    this.#program = options.program ?? ''
    // A lost change of rules leaves the earlier ones in force.
    const accept = [...(options.accept ?? []), 'linearizable' as const]
    this.#config = new ConfigService({ ...options, accept, keeper: this.keeper })
    this.#leases = new EntryLeases(this.store, this.world)
    this.#id = randomId(this.world)
    this.held.set(this.#config, () => this.#config.close())
  }

  /** The policy of this name. Make each once in a process. Throws `invalid-argument`, and `conflict` when there is one already. */
  policy(name: string, rules: PolicyRules = {}, options: SharedPolicyOptions = {}): Policy {
    this.assertOpen()
    keySegment('name', name)
    if (name === levelKey)
      throw invalidArgument('name', name, `another name: '${levelKey}' is the level of degradation`)
    if (this.#policies.has(name)) throw refusal('conflict', `this program has a policy "${name}" already`)
    const { registration, ...judges } = options
    const policy = new Policy(this.world, name, rules, judges, this.#sharing(name, registration))
    const watch = new PolicyWatch(this.world, policy)
    this.#policies.set(name, { policy, rules, watch, limit: rules.limit })
    detached(() => {
      this.#reporter ??= this.#report()
      this.#rules ??= this.#follow()
      this.#applyAll()
    })
    return policy
  }

  /** A rate limit without the rest of a policy: `shared` ones are those of all instances with this name. Throws `invalid-argument`. */
  limit(name: string, rules: LimitRules): CallLimit {
    this.assertOpen()
    return new CallLimit(this.world, parseLimit(rules, this.#createLimit(name)))
  }

  get views(): readonly PolicyView[] {
    return [...this.#policies.values()].map(({ policy }) => policy.view)
  }

  #createLimit(name: string): CreateSharedLimit {
    const { store, world } = this
    return (rules, key) => {
      const place = (store.plainKeys === undefined ? limitsPrefix : 'r/') + keySegment('name', name)
      const keyPlace = key === undefined ? place : `${place}/${keySegment('key', key)}`
      return new SharedLimit({ store, world, name, leases: this.#leases }, keyPlace, rules)
    }
  }

  #sharing(name: string, registration: ReportedRegistration | undefined): Sharing {
    const { store, world, keeper } = this
    const fault = registration && new LoneFault(world, registration, this.closing)
    const changed = (change: BreakerChange): void =>
      detached(() => {
        if (fault !== undefined) fault.isAlone = change.isAlone
        this.#changed(name, change)
      })
    return {
      limit: this.#createLimit(name),
      breaker: (breaker, rules) => {
        const before = this.#breakers.get(name)
        const isOver = before?.close().then(() => void this.held.delete(before))
        this.#breakers.delete(name)
        if (breaker === undefined) return
        if (rules?.shared !== true) {
          const tell = (state: 'open' | 'closed') => () => changed({ state, by: 'instance', isAlone: false })
          breaker.listener = { opened: tell('open'), closed: tell('closed'), trialWanted: () => {} }
          return
        }
        const parts = {
          store,
          world,
          keeper,
          leases: this.#leases,
          id: this.#id,
          program: this.#program,
          changed,
        }
        const shared = new SharedBreaker(parts, name, breaker, isOver)
        this.#breakers.set(name, shared)
        this.held.set(shared, () => shared.close())
      },
    }
  }

  #changed(policy: string, change: BreakerChange): void {
    const { state, by, isAlone, programs } = change
    const watch = this.#policies.get(policy)?.watch
    watch?.changed(change)
    const message =
      state === 'closed'
        ? 'calls to a dependency are made again'
        : isAlone
          ? 'only this instance cannot reach a dependency'
          : 'a dependency is failing, so it is not called'
    this.world.logger.log(state === 'open' ? 'warn' : 'info', message, { policy, by, programs })
    const event: BreakerEvent = { policy, ...change }
    breakerEvents.publish(event)
    this.#reporter?.hurry()
  }

  #report(): ProcessReporter {
    const { store, world, keeper } = this
    const report = () => ({
      program: this.#program,
      policies: [...this.#policies.values()].map(({ watch, limit }) => watch.look(limit)),
    })
    const what = 'how policies do'
    const reporter = new ProcessReporter({ store, world, keeper, prefix: reportsPrefix, what, report })
    this.held.set(reporter, () => reporter.close())
    return reporter
  }

  #follow(): ConfigReader {
    const reader = this.#config.open(resilienceConfig, { report: false })
    reader.subscribe(() => this.#applyAll())
    return reader
  }

  #applyAll(): void {
    const values: Values = this.#rules?.current?.values ?? {}
    const wallMs = this.world.clock.wallMs()
    const ends: number[] = []
    for (const [name, opened] of this.#policies) {
      const { changes, forced } = ordersFor(name, values, wallMs)
      opened.policy.level = levelIn(values)
      opened.policy.forced = forced?.state
      if (forced !== undefined) ends.push(forced.untilMs)
      this.#reconfigure(name, opened, changes)
    }
    this.#orderEnd?.cancel()
    if (ends.length > 0) {
      const delayMs = Math.min(orderMsMax, Math.min(...ends) - wallMs)
      this.#orderEnd = this.world.timers.after(delayMs, () => this.#applyAll())
    }
    this.held.set(this.#policies, () => this.#orderEnd?.cancel())
  }

  #reconfigure(name: string, opened: Opened, changes: Values): void {
    try {
      const rules = changedRules(opened.rules, changes)
      opened.policy.reconfigure(rules)
      this.#policies.set(name, { ...opened, limit: rules.limit })
    } catch (error) {
      this.world.logger.log('error', 'rules of a policy are not allowed; the old ones stay', {
        policy: name,
        problem: errorText(error),
      })
    }
  }
}

import { grouped } from '../../../core/base/grouped.ts'
import { errorText } from '../../../core/base/error-text.ts'
import { isAlthingError } from '../../../core/contracts/errors.ts'
import { every } from '../../../core/contracts/every.ts'
import type { Store } from '../../../core/contracts/store.ts'
import type { Timer } from '../../../core/contracts/world.ts'
import type { ConfigReader } from '../../config/config-types.ts'
import { configRequirements, ConfigService } from '../../config/config.ts'
import { type Alert, AlertJudge } from './alert-judge.ts'
import { AlertBook, isSilenced, type Silence, type StoredAlerts } from './alert-book.ts'
import { alertsConfig, type AlertSettings, alertSettings, alertSettingsFrom } from './alert-settings.ts'
import { type ClusterSight, LeaderlessNotice } from './leaderless-notice.ts'
import { tellWebhook } from './alert-webhook.ts'
import type { SecretKeys } from '../../../core/contracts/secret-keys.ts'

export interface AlertWatchOptions extends ClusterSight {
  readonly store: Store
  /** For the secret of the webhook. */
  readonly secrets?: () => SecretKeys
  /** Default 10 s. */
  readonly everyMs?: number
}

const everyMsDefault = 10_000
const callTimeoutMs = 5_000
/** Alerts in one request to the webhook; the others follow. */
const maxTold = 100
/** What nobody could be told of for so long is no news. */
const newsMs = 3_600_000
/** A webhook that fails is left alone for twice as long each time, up to so many rounds. */
const maxPauses = 30

/**
 * Judges by the rules, again and again, on the node that leads. All that its successor needs is in the store. A new leader waits for one round, so
 * that what the last one was sending has been noted.
 */
export class AlertWatch {
  readonly #options: AlertWatchOptions
  readonly #book: AlertBook
  readonly #config: ConfigService
  readonly #closing = new AbortController()
  /** All nodes follow it, so that they know whom to tell when there is no leader. */
  readonly #settings: ConfigReader
  readonly #leaderless: LeaderlessNotice
  readonly #timer: Timer
  #judge: AlertJudge | undefined
  #problems = ''
  #hasForm = false
  #pause = { rounds: 0, next: 1 }

  constructor(options: AlertWatchOptions) {
    const { store, world, secrets } = options
    this.#options = options
    this.#book = new AlertBook(store, world)
    this.#config = new ConfigService({
      store,
      world,
      accept: configRequirements.needs,
      ...(secrets === undefined ? {} : { secrets: secrets() }),
    })
    this.#settings = this.#config.open(alertsConfig, { report: false })
    this.#leaderless = new LeaderlessNotice(options)
    this.#timer = every(options.world.timers, options.everyMs ?? everyMsDefault, () =>
      this.#round().catch((error: unknown) => {
        if (this.#closing.signal.aborted || isAlthingError(error, 'closed')) return
        options.world.logger.log(
          'warn',
          'could not evaluate the alert rules; trying again at the next interval',
          { error: errorText(error) },
        )
      }),
    )
  }

  /** Idempotent. */
  async close(): Promise<void> {
    this.#closing.abort()
    this.#timer.cancel()
    await this.#config.close()
  }

  async #round(): Promise<void> {
    const call = { timeoutMs: callTimeoutMs, signal: this.#closing.signal }
    const known = this.#settings.current
    if (known === undefined) return
    const settings = alertSettingsFrom(known)
    await this.#leaderless.look(settings, call.signal)
    if (this.#options.leader() !== this.#options.node) {
      this.#judge = undefined
      return
    }
    if (this.#judge === undefined) {
      this.#judge = new AlertJudge(await this.#book.hours(call))
      return
    }
    this.#report(settings.problems)
    if (settings.isSet && !this.#hasForm) await this.#storeForm()
    const names = [...new Set(settings.plans.map(({ rule }) => rule.metric))]
    const samples = await this.#options.samples(names)
    const [before, silences] = await Promise.all([this.#book.alerts(call), this.#book.silences(call)])
    const nowMs = this.#options.world.clock.wallMs()
    const { alerts, hours } = this.#judge.judge(settings.plans, samples, before.alerts, nowMs)
    if (!(await this.#book.write(alerts, before, call))) return
    this.#log(alerts, before, silences)
    await this.#book.writeHours(hours, call)
    if (settings.webhook !== undefined) await this.#tell(settings.webhook, settings, silences)
  }

  #log(
    changes: ReadonlyMap<string, Alert | undefined>,
    before: StoredAlerts,
    silences: readonly Silence[],
  ): void {
    const { logger } = this.#options.world
    for (const [key, alert] of changes) {
      if (alert === undefined || alert.state === 'pending' || alert === before.alerts.get(key)?.replaced)
        continue
      const { rule, summary, severity, labels, state } = alert
      const fields = { rule, summary, severity, ...labels }
      if (state === 'ended') logger.log('info', 'an alert was resolved', fields)
      else if (isSilenced(alert, silences))
        logger.log('info', 'an alert is firing, but it is silenced, so no notification is sent', fields)
      else logger.log(severity === 'page' ? 'error' : 'warn', 'an alert is firing', fields)
    }
  }

  async #tell(url: string, { secret }: AlertSettings, silences: readonly Silence[]): Promise<void> {
    if (this.#pause.rounds > 0) {
      this.#pause.rounds--
      return
    }
    const { world, clusterId } = this.#options
    const call = { timeoutMs: callTimeoutMs, signal: this.#closing.signal }
    const stored = await this.#book.alerts(call)
    const nowMs = world.clock.wallMs()
    const news = grouped(stored.alerts, ([, alert]) => toDo(alert, silences, nowMs))
    const told = (news.get('tell') ?? []).slice(0, maxTold)
    try {
      const alerts = told.map(([, alert]) => alert)
      if (alerts.length > 0) await tellWebhook(world, { url, secret }, clusterId, alerts, call.signal)
      this.#pause = { rounds: 0, next: 1 }
    } catch (error) {
      const { next } = this.#pause
      this.#pause = { rounds: next - 1, next: Math.min(maxPauses, next * 2) }
      world.logger.log('warn', 'could not deliver an alert to the webhook; retrying', {
        error: errorText(error),
      })
      return
    }
    await this.#markTold([...told, ...(news.get('pass') ?? [])], stored, call)
  }

  async #markTold(
    alerts: readonly (readonly [string, Alert])[],
    stored: StoredAlerts,
    call: { readonly timeoutMs: number; readonly signal: AbortSignal },
  ): Promise<void> {
    const marked = alerts.map(([key, alert]) => [key, { ...alert, told: toldOf(alert) }] as const)
    if (marked.length > 0) await this.#book.write(new Map(marked), stored, call)
  }

  /** So that wrong rules are refused when they are written. */
  async #storeForm(): Promise<void> {
    const { schema } = await this.#config.get(alertsConfig, { timeoutMs: callTimeoutMs })
    this.#hasForm = true
    if (schema !== undefined) return
    const signed = { author: 'althing', message: 'the form of rules' }
    await this.#config.setSchema(alertsConfig, alertSettings, signed).catch((error: unknown) => {
      this.#options.world.logger.log(
        'warn',
        'could not store the schema for alert rules; changes to them will not be validated on write',
        {
          error: errorText(error),
        },
      )
    })
  }

  #report(problems: readonly string[]): void {
    const text = problems.join('; ')
    if (text !== this.#problems && text !== '')
      this.#options.world.logger.log('warn', 'ignoring some alert rules; check the alert configuration', {
        problems: text,
      })
    this.#problems = text
  }
}

/** `pass`: nobody needs to hear any more of what came and went in a silence, or long ago. */
function toDo(alert: Alert, silences: readonly Silence[], nowMs: number): 'tell' | 'pass' | 'nothing' {
  const { state, told, endedMs = 0 } = alert
  if (state === 'pending' || told === state) return 'nothing'
  const isSilent = isSilenced(alert, silences)
  if (state === 'firing') return isSilent ? 'nothing' : 'tell'
  return told === 'firing' || (!isSilent && nowMs - endedMs < newsMs) ? 'tell' : 'pass'
}

function toldOf({ state }: Alert): Alert['told'] {
  return state === 'pending' ? undefined : state
}

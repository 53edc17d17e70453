import { z } from 'zod'
import { formatAge, formatDurationMs } from '../../../core/base/duration.ts'
import { endingWith } from '../../../core/base/ending-with.ts'
import { formatColumns, formatList } from '../../../core/base/format-table.ts'
import { textLines } from '../../../core/base/text-lines.ts'
import { invalidArgument } from '../../../core/contracts/errors.ts'
import { durationArgument } from '../../../core/contracts/duration-argument.ts'
import type { CallOptions } from '../../../core/contracts/store.ts'
import { configRequirements, ConfigService } from '../../config/config.ts'
import {
  type Describes,
  type OperationContext,
  operationsOn,
  type Sent,
} from '../../../core/block/operation.ts'
import { namedObject, optional, text } from '../../../core/block/operation-fields.ts'
import type { Alert } from './alert-judge.ts'
import type { Labels } from './alert-readings.ts'
import { alertRuleForm } from './alert-rule.ts'
import { AlertBook, isSilenced, type Silence } from './alert-book.ts'
import { type AlertSettings, readAlertSettings } from './alert-settings.ts'
import { runbookOf } from './ready-rules.ts'
import { didYouMean } from '../../../core/contracts/no-such-name.ts'

// The operator commands for alerts, served by the CLI and the HTTP API.
export const about = 'list alerts and alert rules, and silence known alerts'

const maxSilenceMs = 30 * 86_400_000

const alert = namedObject('Alert', {
  rule: z.string(),
  labels: z
    .record(z.string(), z.string())
    .describe('labels that identify the subject, such as a node or a queue'),
  severity: z.enum(['page', 'ticket']),
  summary: z.string(),
  advice: z.string().optional(),
  runbook: optional.string('location of the runbook; for built-in rules, a path in the package'),
  state: z
    .enum(['pending', 'firing', 'ended'])
    .describe('state of the alert; pending means that its condition has not held long enough to fire'),
  value: z.number().optional(),
  sinceMs: z.number(),
  endedMs: z.number().optional(),
  told: optional.enum(['firing', 'ended'], 'the alert state that was last sent to the webhook'),
  isSilenced: z.boolean(),
}) satisfies Describes<Omit<Alert, 'replaced'> & { isSilenced: boolean; runbook?: string | undefined }>

const silence = namedObject('AlertSilence', {
  id: z.string(),
  rule: z.string().describe('name of the alert rule, or * for all rules'),
  labels: z.record(z.string(), z.string()),
  untilMs: z.number(),
  reason: z.string(),
  by: z.string(),
}) satisfies Describes<Silence>

const overview = z.object({
  alerts: z
    .array(alert)
    .describe('the alerts: firing ones first, then pending ones, then those that ended in the last week'),
  silences: z.array(silence),
  problems: z
    .array(z.string())
    .describe('problems that cause parts of the alert configuration to be ignored'),
})

type Overview = Sent<z.output<typeof overview>>

class AlertOperator {
  readonly book: AlertBook
  readonly #context: OperationContext

  constructor(context: OperationContext) {
    this.#context = context
    this.book = new AlertBook(context.store, context.world)
  }

  async list(call: CallOptions): Promise<Overview> {
    const [{ alerts }, silences, { problems }] = await Promise.all([
      this.book.alerts(call),
      this.book.silences(call),
      this.settings(call),
    ])
    const shown = [...alerts.values()]
      .map((each) => ({
        ...each,
        replaced: undefined,
        runbook: runbookOf(each.rule),
        isSilenced: isSilenced(each, silences),
      }))
      .toSorted((a, b) => order.indexOf(a.state) - order.indexOf(b.state) || b.sinceMs - a.sinceMs)
    return { alerts: shown, silences, problems }
  }

  async settings(call: CallOptions): Promise<AlertSettings> {
    const { store, world } = this.#context
    const config = new ConfigService({ store, world, accept: configRequirements.needs })
    return await endingWith(readAlertSettings(config, call), () => config.close())
  }

  async silence(
    given: Omit<Silence, 'id' | 'untilMs'> & { forMs: number },
    call: CallOptions,
  ): Promise<Silence> {
    const { forMs, by, rule, labels, reason } = given
    if (rule !== '*') {
      const names = (await this.settings(call)).plans.map((plan) => plan.rule.name)
      if (!names.includes(rule))
        throw invalidArgument(
          'name',
          rule,
          `the name of a rule listed by 'althing alerts rules', or *${didYouMean(rule, names)}`,
        )
    }
    const untilMs = this.#context.world.clock.wallMs() + forMs
    const signer = this.#context.signer(by) ?? by
    return await this.book.silence({ rule, labels, reason, untilMs, by: signer }, call)
  }
}

const order: readonly Alert['state'][] = ['firing', 'pending', 'ended']

const { read, change } = operationsOn((context) => new AlertOperator(context))

export const operations = {
  list: read({
    summary: 'list firing, resolved and silenced alerts',
    answer: overview,
    run: (context, _, call) => context.list(call),
    show: (answer, _, nowMs) => formatOverview(answer, nowMs),
  }),
  rules: read({
    summary: 'list the built-in and custom alert rules',
    answer: z.array(alertRuleForm.meta({ id: 'AlertRule' })),
    run: async (context, _, call) => (await context.settings(call)).plans.map(({ rule }) => rule),
    show: (rules) =>
      formatColumns(rules, {
        rule: 'name',
        severity: (rule) => rule.severity ?? 'ticket',
        summary: 'summary',
      }),
  }),
  silence: change({
    summary: 'mute the notifications of an alert rule for a while',
    input: {
      name: text(64).describe('name of the alert rule, or * for all rules'),
      reason: text(512).describe('reason for the silence, shown to other operators'),
      for: text(32).default('1h').describe('duration of the silence, at most 30 days'),
      labels: optional.text(1_024, 'only alerts with these labels: queue=mails,node=2'),
      by: text(128).describe('your name, shown to others'),
    },
    commandDefaults: { by: 'althing alerts' },
    answer: silence,
    run: (context, { name, labels, for: duration, reason, by }, call) => {
      const forMs = durationArgument('for', duration, 1)
      if (forMs > maxSilenceMs) throw invalidArgument('for', duration, 'at most 30 days')
      return context.silence({ rule: name, labels: labelsFrom(labels), reason, by, forMs }, call)
    },
    show: ({ id, rule, untilMs }, _, nowMs) =>
      textLines([`${rule} is silenced for ${formatDurationMs(untilMs - nowMs)} (silence ${id})`]),
  }),
  unsilence: change({
    http: 'DELETE /alerts/silences/{id}',
    summary: 'end a silence early',
    input: { id: text(64).describe('id of the silence') },
    answer: z.object({ id: z.string() }),
    run: async (context, { id }, call) => {
      await context.book.unsilence(id, call)
      return { id }
    },
    show: ({ id }) => textLines([`silence ${id} has ended`]),
  }),
}

function labelsFrom(given: string | undefined): Labels {
  if (given === undefined) return {}
  const pairs = given.split(',').map((pair) => /^(\w+)=(.+)$/.exec(pair))
  if (pairs.includes(null)) throw invalidArgument('labels', given, "of the form 'queue=mails,node=2'")
  return Object.fromEntries(pairs.map((pair) => [pair?.[1] ?? '', pair?.[2] ?? '']))
}

export function formatOverview({ alerts, silences, problems }: Overview, nowMs: number): string {
  const firing = alerts.filter(({ state }) => state === 'firing')
  const runbooks = new Set(firing.flatMap(({ runbook }) => runbook ?? []))
  return [
    firing.length === 0 ? 'no alerts are firing\n' : '',
    formatList(alerts, '', {
      state: ({ state, isSilenced }) => (isSilenced && state === 'firing' ? 'silenced' : state),
      severity: 'severity',
      rule: 'rule',
      since: ({ sinceMs }) => formatAge(sinceMs, nowMs),
      summary: 'summary',
    }),
    textLines([...runbooks].map((runbook) => `runbook: ${runbook}`)),
    textLines(
      silences.map(
        ({ id, rule, untilMs, by, reason }) =>
          `silence ${id}: ${rule} for ${formatDurationMs(untilMs - nowMs)}, by ${by}: ${reason}`,
      ),
    ),
    textLines(problems),
  ].join('')
}

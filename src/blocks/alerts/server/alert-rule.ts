import { z } from 'zod'
import type { Duration } from '../../../core/base/duration.ts'
import { durationArgument } from '../../../core/contracts/duration-argument.ts'
import { invalidArgument } from '../../../core/contracts/errors.ts'
import { optional } from '../../../core/block/operation-fields.ts'

const duration = z.union([z.number(), z.string().max(64)])
const label = z.string().regex(/^[A-Za-z_]\w{0,63}$/, 'a name of letters, digits and _')
const severities = ['page', 'ticket'] as const

/** The schema of an alert rule. {@link planRule} checks how its fields fit together. */
export const alertRuleForm = z.strictObject({
  name: z.string().regex(/^[A-Za-z][\w-]{0,63}$/, '1 to 64 letters, digits, _ and -, a letter first'),
  severity: optional.enum(
    severities,
    "severity: 'page' needs attention at once, 'ticket' (default) can wait",
  ),
  summary: z
    .string()
    .min(1)
    .max(512)
    .describe('text of the alert; {LABEL} and {value} are replaced with their values'),
  advice: z.string().max(1_024).optional(),
  metric: z.string().regex(/^[A-Za-z_:][\w:]{0,127}$/, 'the name of a metric'),
  where: z
    .record(label, z.string().max(256))
    .optional()
    .describe('evaluate only the metric series that have these labels'),
  by: z.array(label).max(8).optional().describe('raise a separate alert for each value of these labels'),
  measure: z.enum(['value', 'age', 'increase', 'perSecond']).optional(),
  over: duration.optional().describe('window over which the increase of a counter is measured (default 5m)'),
  combine: z.enum(['max', 'min', 'sum']).optional(),
  above: z.number().optional(),
  below: z.number().optional(),
  absent: z.literal(true).optional(),
  unusual: optional.enum(
    ['high', 'low', 'either'],
    'fire when the value is unusually high or low for the hour of the day',
  ),
  recovers: optional.number('threshold that the value must return to before the alert resolves'),
  for: duration.optional().describe('how long the condition must hold before the alert fires (default 0)'),
  quiet: duration
    .optional()
    .describe('how long the condition must be false before the alert resolves (default 1m)'),
})

/** When to raise an alert. One of `above`, `below`, `absent` and `unusual` says what is wrong. */
export type AlertRule = z.output<typeof alertRuleForm>

export type AlertSeverity = (typeof severities)[number]

/** A validated rule, with its defaults filled in and its times in milliseconds. */
export interface RulePlan {
  readonly rule: AlertRule
  readonly severity: AlertSeverity
  readonly by: readonly string[]
  readonly measure: NonNullable<AlertRule['measure']>
  readonly combine: NonNullable<AlertRule['combine']>
  readonly overMs: number
  readonly forMs: number
  readonly quietMs: number
}

const dayMs = 86_400_000
const conditions = ['above', 'below', 'absent', 'unusual'] as const

/** Validates a rule and fills in its defaults. Throws `invalid-argument`. */
export function planRule(rule: AlertRule): RulePlan {
  const { name, measure = 'value', by = [], above, below, recovers, severity = 'ticket' } = rule
  const given = conditions.filter((each) => rule[each] !== undefined)
  if (given.length !== 1)
    throw invalidArgument(name, given.join(' and ') || 'no condition', `one of ${conditions.join(', ')}`)
  if (rule.absent === true && by.length > 0)
    throw invalidArgument(`${name}.by`, by, 'omitted, because an absent metric has no labels')
  const isHealthy = (value: number): boolean =>
    above === undefined ? below !== undefined && value >= below : value <= above
  if (recovers !== undefined && !isHealthy(recovers))
    throw invalidArgument(`${name}.recovers`, recovers, 'at most `above`, or at least `below`')
  const isSummed = measure === 'increase' || measure === 'perSecond' || rule.unusual !== undefined
  const worstOf = below === undefined ? 'max' : 'min'
  const durationOf = (field: 'over' | 'for' | 'quiet', fallback: Duration, minMs = 0): number => {
    const ms = durationArgument(`${name}.${field}`, rule[field] ?? fallback, minMs)
    if (ms > dayMs) throw invalidArgument(`${name}.${field}`, rule[field], 'at most a day')
    return ms
  }
  return {
    rule,
    severity,
    by,
    measure,
    combine: rule.combine ?? (isSummed ? 'sum' : worstOf),
    overMs: durationOf('over', '5m', 1_000),
    forMs: durationOf('for', 0),
    quietMs: durationOf('quiet', '1m'),
  }
}

import { type AlertRule, planRule } from './alert-rule.ts'
import { runbookOf } from './ready-rules.ts'

/** The same condition in Prometheus' words. Not for what is unusual: Prometheus has no such thing. */
export function prometheusExpression(rule: AlertRule): string {
  const { by, combine, measure, overMs } = planRule(rule)
  const where = Object.entries(rule.where ?? {}).map(([label, value]) => `${label}=${JSON.stringify(value)}`)
  const series = where.length === 0 ? rule.metric : `${rule.metric}{${where.join(',')}}`
  if (rule.absent === true) return `absent(${series})`
  const window = `[${overMs / 1_000}s]`
  const measured = {
    value: series,
    age: `time() - ${series}`,
    increase: `increase(${series}${window})`,
    perSecond: `rate(${series}${window})`,
  }[measure]
  const comparison = rule.above === undefined ? `< ${rule.below}` : `> ${rule.above}`
  return `${combine} by (${['cluster', ...by].join(', ')}) (${measured}) ${comparison}`
}

/** As an entry of a file of rules. */
export function prometheusRule(rule: AlertRule): string {
  const text = (given: string): string => {
    const filled = given.replaceAll(/\{(\w+)\}/g, (_, name: string) =>
      name === 'value' ? '{{ $value }}' : `{{ $labels.${name} }}`,
    )
    return `'${filled.replaceAll("'", "''")}'`
  }
  const { forMs, severity } = planRule(rule)
  return [
    `      - alert: ${rule.name}`,
    `        expr: ${prometheusExpression(rule)}`,
    ...(forMs === 0 ? [] : [`        for: ${forMs / 1_000}s`]),
    `        labels: { severity: ${severity} }`,
    '        annotations:',
    `          summary: ${text(rule.summary)}`,
    `          description: ${text(rule.advice ?? rule.summary)}`,
    `          runbook_url: '${runbookOf(rule.name)}'`,
    '',
  ].join('\n')
}

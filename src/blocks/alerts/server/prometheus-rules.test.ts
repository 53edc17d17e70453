import { readFileSync, writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { expect, test } from 'vitest'
import { prometheusExpression, prometheusRule } from './prometheus-rules.test-support.ts'
import { readyRules } from './ready-rules.ts'

const file = fileURLToPath(new URL('../../../../docs/examples/alerts.yml', import.meta.url))
const start = '  - name: althing\n    rules:\n'
const end = '  # What only Prometheus can say.\n'

test('the rules for Prometheus are the ready-made ones (ALTHING_WRITE_PAGES=1 writes them)', () => {
  const text = readFileSync(file, 'utf8')
  const [head = '', rest = ''] = text.split(start)
  const tail = rest.slice(rest.indexOf(end))
  const whole = head + start + readyRules.map(prometheusRule).join('') + tail
  if (process.env['ALTHING_WRITE_PAGES'] === '1') writeFileSync(file, whole)
  else expect(text).toBe(whole)
})

test.each([
  [{ below: 1, by: ['node'] }, 'min by (cluster, node) (heat) < 1'],
  [{ above: 3, where: { room: 'a"b' } }, 'max by (cluster) (heat{room="a\\"b"}) > 3'],
  [{ above: 3, measure: 'increase' as const, over: '1h' }, 'sum by (cluster) (increase(heat[3600s])) > 3'],
  [{ above: 60, measure: 'age' as const }, 'max by (cluster) (time() - heat) > 60'],
  [{ absent: true as const }, 'absent(heat)'],
])('%j', (condition, expression) => {
  expect(prometheusExpression({ name: 'Heat', summary: 'x', metric: 'heat', ...condition })).toBe(expression)
})

test('a rule that advises a new member says what to do on pbft, whose members are fixed', () => {
  const lines = readFileSync(file, 'utf8').split('\n')
  expect(lines.filter((line) => line.includes('member replace') && !line.includes('pbft'))).toEqual([])
})

import { expect, test } from 'vitest'
import { explain } from '../../analysis/bottleneck.ts'
import type { Span } from '../../tracing/span.ts'
import { formatTrace } from './format-traces.ts'

const same = {
  traceId: 't',
  kind: 'internal',
  service: 'shop',
  instance: 'a',
  attributes: {},
  links: [],
} as const
const span = (id: number, parent: number): Span => ({
  ...same,
  spanId: String(id),
  parentId: String(parent),
  name: `step${id}`,
  startMs: id,
  durationMs: 20_000 - 2 * id,
})

test('each span is shown below its parent, the earliest first', () => {
  const text = formatTrace({ spans: [span(3, 1), span(4, 2), span(2, 1), span(1, 0)] })
  expect(text.match(/(· )*step\d/g)).toEqual(['step1', '· step2', '· · step4', '· step3'])
})

// jaeger-ui#4106
test('a chain of thousands of spans is explained and shown', () => {
  const spans = Array.from({ length: 8_000 }, (_, id) => span(id, id - 1))
  const lines = formatTrace({ spans, explanation: explain(spans) })
    .trimEnd()
    .split('\n')
  expect(lines.at(-1)).toMatch(/^.{1,200}step7999$/)
})

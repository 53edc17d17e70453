import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { expect, test } from 'vitest'
import { bounded } from '../../../core/metrics/plain-fields.ts'
import { LogStore } from './logs/log-store.ts'
import { TraceStore } from './traces/trace-store.ts'

setFlagsFromString('--expose-gc')
const collect = runInNewContext('gc') as () => void

const clock = { monotonicMs: () => 0 }
const origin = { service: 'shop', instance: 'a' }
const texts = 64
const textBytes = 500_000

/** How much the heap grows when `keep` is given the beginnings of long texts. */
function growthBy(keep: (part: string, id: string) => void): number {
  collect()
  const before = process.memoryUsage().heapUsed
  for (let i = 0; i < texts; i++) keep(bounded(Buffer.alloc(textBytes, `${i} `).toString()), String(i))
  collect()
  return process.memoryUsage().heapUsed - before
}

test('a kept span does not hold on to the text that its strings were cut from', () => {
  const store = new TraceStore({ clock })
  const span = { ...origin, spanId: 'root', name: 'GET /', startMs: 0, durationMs: 1, links: [] }
  const growth = growthBy((body, traceId) =>
    store.add([{ ...span, kind: 'server', traceId, attributes: { body } }]),
  )
  expect(store.stats.traces).toBe(texts)
  expect(growth).toBeLessThan((texts * textBytes) / 4)
})

test('a kept log line does not hold on to the text that its strings were cut from', () => {
  const store = new LogStore({ clock })
  const growth = growthBy((message) =>
    store.add([{ ...origin, atMs: 0, level: 'info', message, fields: {} }]),
  )
  expect(store.stats.lines).toBe(texts)
  expect(growth).toBeLessThan((texts * textBytes) / 4)
})

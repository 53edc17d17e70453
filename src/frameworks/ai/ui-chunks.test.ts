import { setImmediate } from 'node:timers/promises'
import { streamText, type UIMessageChunk } from 'ai'
import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import type { Model, Part } from './model-reply.ts'
import { finish, modelOf } from './turn-scene.test-support.ts'
import { UiChunks } from './ui-chunks.ts'

const texts = [
  { kind: 'text', id: 'a' },
  { kind: 'text', id: 'b' },
  { kind: 'reasoning', id: 'a' },
]
const source = { type: 'source', sourceType: 'url', id: 's', url: 'https://example.com' }

test("a reply's chunks are the SDK's own, at any pace, although most words do not pass through it", async () => {
  const delta = fc.record({
    delta: fc.constantFrom('', 'x', 'y'),
    providerMetadata: fc.constantFrom(undefined, undefined, undefined, { script: { n: 1 } }),
  })
  const run = fc
    .tuple(fc.constantFrom(...texts), fc.array(delta, { maxLength: 5 }))
    .map(([{ kind, id }, deltas]) => deltas.map((each) => ({ type: `${kind}-delta`, id, ...each })))
  const paces = fc.array(fc.boolean(), { minLength: 1 })
  let direct = 0
  const property = fc.property(
    fc.array(fc.oneof(run, run, fc.constant([source]))),
    paces,
    async (runs, pauses) => {
      const edge = (end: string) => texts.map(({ kind, id }) => ({ type: `${kind}-${end}`, id }))
      const parts = [...edge('start'), ...runs.flat(), ...edge('end'), finish()] as Part[]
      const model = modelOf(() => parts)
      const expected = []
      for await (const chunk of streamText({ model, prompt: '-' }).toUIMessageStream({ sendSources: true }))
        expected.push(chunk)
      const chunks: UIMessageChunk[] = []
      const ui = new UiChunks((chunk) => chunks.push(chunk))
      const shown = ui.show(model as Model, { prompt: [] }, {})
      for (const [at, part] of parts.entries()) {
        if (pauses[at % pauses.length]) await setImmediate()
        const before = chunks.length
        ui.add(part)
        direct += chunks.length - before
      }
      ui.end()
      await shown
      expect(chunks).toEqual(expected)
    },
  )
  await fc.assert(property, { seed: 1, numRuns: 200 })
  expect(direct).toBeGreaterThan(50)
})

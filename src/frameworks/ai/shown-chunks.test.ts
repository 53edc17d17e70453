import type { UIMessageChunk } from 'ai'
import { expect, test } from 'vitest'
import { ShownChunks } from './shown-chunks.ts'

const thought: UIMessageChunk[] = [
  { type: 'start-step' },
  { type: 'reasoning-start', id: '0' },
  { type: 'reasoning-delta', id: '0', delta: 'Hm.' },
  { type: 'reasoning-delta', id: '0', delta: '', providerMetadata: { anthropic: { signature: 'signed' } } },
]

test("a failed attempt's empty delta is taken back with its part", () => {
  const shown = new ShownChunks(thought)
  expect(shown.retract(0)).toBe(true)
  expect(shown.chunks).toEqual([{ type: 'start-step' }])
})

test('a replay neither repeats nor takes back an empty delta', () => {
  const shown = new ShownChunks(thought)
  expect(thought.flatMap((chunk) => shown.missingPartOf(chunk, false) ?? [])).toEqual([])
  expect(shown.retract(0)).toBe(false)
})

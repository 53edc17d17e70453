import { expect, test } from 'vitest'
import { refusal } from '../contracts/errors.ts'
import { maxRefusalWaitMs, refusalIn, refusalWait } from './refusal-wait.ts'
import { reject } from './retry-errors.ts'

const refused = () => refusal('overloaded', 'full', { by: 'limit', retryAfterMs: 5_000 })

test('recognises a refusal behind a cause, unless the user has decided about it', () => {
  expect(refusalIn(new Error('no', { cause: refused() }))).toEqual({ by: 'limit', retryAfterMs: 5_000 })
  for (const other of [reject(refused()), refusal('unavailable', 'down'), 'text', null])
    expect(refusalIn(other)).toBeUndefined()
})

test('refused work asks less and less often, and stops waiting after a day', () => {
  let nowMs = 0
  const world = { clock: { wallMs: () => nowMs }, random: { float: () => 0.5 } }
  const delays: number[] = []
  for (let refusedSinceMs: number | undefined; delays.length < 10_000;) {
    const wait = refusalWait(world, refusalIn(refused()), { maxAttempts: 2, refusedSinceMs })
    if (wait === undefined) break
    refusedSinceMs = wait.refusedSinceMs
    nowMs += wait.delayMs
    delays.push(wait.delayMs)
  }
  expect([delays[0], Math.max(...delays), nowMs]).toEqual([5_500, 155_000, maxRefusalWaitMs])
})

// Programs of 0.5 that have no setting.
import { expect, test } from 'vitest'
import { answerError } from '../../src/blocks/resilience/calls/answer-errors.ts'
import { simulate, sleep } from '../../src/core/block/test-bed.test-support.ts'
import { open } from '../../src/index.ts'

test.each([
  ['parent', 'paid'],
  ['child', 'not paid'],
] as const)('a restart after the %s was terminated ends as %s', (stopped, outcome) =>
  simulate(async ({ world }) => {
    await using althing = await open('memory:', { world })
    const child = althing.workflows.open('child', (workflow) =>
      workflow.sleep('wait', '1m').then(() => 'paid'),
    )
    const parent = althing.workflows.open('parent', (workflow) =>
      workflow.child('pay', child, null, { id: '1' }).catch(() => 'not paid'),
    )
    await parent.start(null, { id: '1' })
    await sleep(world, 1_000)
    await { parent, child }[stopped].terminate('1')
    await sleep(world, 1_000)
    await parent.restart('1')
    expect(await parent.result('1')).toBe(outcome)
  }),
)

test.each([
  ['30', 30_000],
  ['30.0', undefined],
  ['1800000000', undefined],
])('a call reads Retry-After: %s as %s ms', (field, ms) => {
  expect(answerError('mail', 503, { 'retry-after': field }, '').details?.['retryAfterMs']).toBe(ms)
})

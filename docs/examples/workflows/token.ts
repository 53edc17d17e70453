import assert from 'node:assert'
import { open } from 'althing'
import { z } from 'zod'

const althing = await open('memory:')
let mail = (_link: string): void => {}
const mailed = new Promise<string>((resolve) => (mail = resolve))

const schema = z.object({ cents: z.number().int().positive() })
const refunds = althing.workflows.open(
  'refund',
  async (workflow, { cents }) => {
    const { token, wait } = await workflow.createToken<boolean>('approval', { timeout: '3d' })
    await workflow.step('ask', () => mail(`https://example.com/approve/${token}`))
    return (await wait()) ? cents : 0
  },
  { schema, perKey: { concurrency: 1, exclude: ['waiting', 'parked'] } },
)

await assert.rejects(refunds.start({ cents: -5 }), { code: 'invalid-argument' })
const { id } = await refunds.start({ cents: 500 }, { key: 'ada' })
const token = (await mailed).split('/').at(-1) as string

const outcome = await althing.workflows.resolveToken(token, true) // accepted

assert.equal(outcome, 'accepted')
assert.equal(await althing.workflows.resolveToken(token, false), 'duplicate')
assert.equal(await refunds.result(id), 500)

type Signals = { approved: { by: string } }
const reviews = althing.workflows.open<void, string, Signals>('review', async (workflow) => {
  return (await workflow.waitFor('approved')).by
})
await reviews.start(undefined, { id: '1' })
await reviews.signal('1', 'approved', { by: 'ada' })
assert.equal(await reviews.result('1'), 'ada')
await althing.close()

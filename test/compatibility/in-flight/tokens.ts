import assert from 'node:assert/strict'
import type { Althing } from 'althing'
import { eventually } from '../../processes/support/eventually.ts'
import { century, type Scenario } from './scenario.ts'

const approvalOf = ({ workflows }: Althing) =>
  workflows.open(
    'tokens',
    async (workflow) => {
      const { token, wait } = await workflow.createToken('größe', { timeout: century })
      workflow.setState(token)
      await workflow.waitFor('go')
      return await wait()
    },
    { perKey: { concurrency: 1, exclude: ['waiting'] }, keepFor: century },
  )

/** Two runs of one key that have given up their turns. One has an unread answer, and the other an open token. */
export const tokensAndTurns: Scenario<readonly [answered: string, open: string]> = {
  async begin(althing) {
    const approval = approvalOf(althing)
    const tokenOf = async (id: string): Promise<string> => {
      await approval.start(null, { id, key: 'ada' })
      return await eventually(`${id} has its token`, () => approval.state<string>(id))
    }
    const tokens = [await tokenOf('answered'), await tokenOf('open')] as const
    assert.equal(await althing.workflows.resolveToken(tokens[0], 'old'), 'accepted')
    return tokens
  },
  async resume(althing, [answered, open]) {
    const approval = approvalOf(althing)
    assert.equal(await althing.workflows.resolveToken(answered, 'new'), 'duplicate')
    assert.equal(await althing.workflows.resolveToken(open, 'new'), 'accepted')
    for (const [id, result] of Object.entries({ answered: 'old', open: 'new' })) {
      await approval.signal(id, 'go')
      assert.equal(await approval.result(id), result)
    }
  },
}

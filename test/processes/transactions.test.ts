// `npm run soak -- --transactions 10000` is the same for longer, and kills at every moment.
import { afterAll, expect, test } from 'vitest'
import { postgresUnavailable } from '../engines/servers/postgres-server.ts'
import { transactionStorm } from './fire/transaction-storm.ts'
import { killAllChildren } from './support/child.ts'

afterAll(killAllChildren)

test.skipIf(postgresUnavailable() !== undefined)(
  'every transfer and message is accounted for, whichever process is killed',
  async () => {
    const { ends, problems } = await transactionStorm(400, 5)
    expect(problems).toEqual([])
    expect(Object.keys(ends)).toHaveLength(8)
  },
)

import { expect, test } from 'vitest'
import { simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import { TransactionService } from '../transactions/transaction-service.ts'
import type { WorkflowContext } from './engine/workflow-context.ts'

type App = Parameters<Parameters<typeof simulate>[0]>[0]

/** Starts a run that publishes a token of one minute, and goes on with `rest`. The client has no definition. */
async function asked(
  app: App,
  rest: (workflow: WorkflowContext, wait: () => Promise<unknown>) => Promise<unknown>,
  keepFor = '1h',
) {
  const [worker, client] = [new TransactionService(app), new TransactionService(app)]
  const body = async (workflow: WorkflowContext) => {
    const { token, wait } = await workflow.createToken('approval', { timeout: '1m' })
    workflow.setState(token)
    return await rest(workflow, wait)
  }
  await worker.open('refund', body, { keepFor: keepFor as '1h' }).start(null, { id: 'a/1' })
  await sleep(app.world, 1_000)
  const runs = client.open('refund')
  return { worker, client, body, runs, token: (await runs.state<string>('a/1')) as string }
}

const orExpired = (answer: Promise<unknown>) => answer.catch((error: { code: string }) => error.code)

test('one of several answers is accepted, and the others are duplicates, also after the end', () =>
  simulate(async (app) => {
    const { client, runs, token } = await asked(app, (_, wait) => wait())
    expect(encodeURIComponent(token)).toBe(token)
    const outcomes = await Promise.all([0, 1, 2].map((n) => client.resolveToken(token, n)))
    expect(outcomes.toSorted()).toEqual(['accepted', 'duplicate', 'duplicate'])
    expect(await runs.result('a/1')).toBe(outcomes.indexOf('accepted'))
    expect(await client.resolveToken(token, 3)).toBe('duplicate')
    const status = await runs.status('a/1')
    expect(status.unresolved ?? []).toEqual([])
  }))

test('text that no run has made is unknown, and a bad answer does not use the token up', () =>
  simulate(async (app) => {
    const { client, token } = await asked(app, (_, wait) => wait())
    const secret = token.slice(0, 32)
    const at = (path: string) => secret + Buffer.from(path).toString('base64url')
    const mistyped = (token.startsWith('0') ? '1' : '0') + token.slice(1)
    for (const text of [
      '',
      'yes',
      mistyped,
      token.slice(0, -1),
      secret,
      at('refund/2'),
      at('%/%'),
      `${token} `,
    ])
      expect(await client.resolveToken(text, true)).toBe('unknown')
    await expect(client.resolveToken(undefined as never)).rejects.toMatchObject({ code: 'invalid-argument' })
    await expect(client.resolveToken(token, 'x'.repeat(70_000))).rejects.toMatchObject({ code: 'too-large' })
    expect(await client.resolveToken(token, true)).toBe('accepted')
  }))

test('an answer after the timeout is too late, although the run goes on', () =>
  simulate(async (app) => {
    const { client, runs, token } = await asked(app, async (workflow, wait) => {
      const answer = await orExpired(wait())
      await workflow.sleep('more work', '1m')
      return answer
    })
    await sleep(app.world, 70_000)
    expect(await client.resolveToken(token, true)).toBe('too-late')
    expect(await runs.result('a/1')).toBe('timeout')
    expect(await client.resolveToken(token, true)).toBe('too-late')
  }))

test.each(['cancel', 'terminate'] as const)('an answer after %s is too late', (action) =>
  simulate(async (app) => {
    const { client, runs, token } = await asked(app, (_, wait) => wait())
    await runs[action]('a/1')
    await runs.result('a/1').catch(() => {})
    expect(await client.resolveToken(token, true)).toBe('too-late')
    await runs.erase('a/1')
    await runs.start(null, { id: 'a/1' })
    expect(await client.resolveToken(token, true)).toBe('unknown')
  }),
)

test('an answer outlasts the deadline, the retention and an outage of the workers', () =>
  simulate(async (app) => {
    const { worker, client, body, token } = await asked(app, (_, wait) => wait(), '1s')
    await worker.close()
    const sweeper = client.open('other', async () => {})
    expect(await client.resolveToken(token, 'first')).toBe('accepted')
    await sleep(app.world, 40_000)
    expect(await client.resolveToken(token, 'second')).toBe('duplicate')
    await sleep(app.world, 60_000)
    expect(await client.open('refund', body).result('a/1')).toBe('first')
    await sweeper.close()
  }))

test('an answer that lands while the wait times out either reaches the run or is told so', async () => {
  const seen = new Set<string>()
  for (let offsetMs = -12; offsetMs <= 24; offsetMs += 2)
    await simulate(async (app) => {
      const { runs, token } = await asked(app, async (workflow, wait) => {
        const answer = await orExpired(wait())
        await workflow.sleep('more work', '1s')
        return answer
      })
      // Its clock is behind, so only the store can refuse it.
      const { clock } = app.world
      const behind = { monotonicMs: () => clock.monotonicMs(), wallMs: () => clock.wallMs() - 5_000 }
      const late = new TransactionService({ ...app, world: { ...app.world, clock: behind } })
      const { steps } = await runs.history('a/1')
      await sleep(app.world, (steps.at(-1)?.dueMs as number) + offsetMs * Math.abs(offsetMs) - clock.wallMs())
      const outcome = await late.resolveToken(token, 'yes')
      seen.add(`${outcome} ${await runs.result('a/1')}`)
    })
  expect([...seen].sort()).toEqual(['accepted yes', 'too-late timeout'])
})

test('a token stays open after its wait has lost a race, and every wait gets its answer', () =>
  simulate(async (app) => {
    const { client, runs, token } = await asked(app, async (workflow, wait) => {
      const { name } = await workflow.race({ answer: wait(), remind: workflow.sleep('remind', '5s') })
      const both = await Promise.all([wait(), wait()])
      await workflow.sleep('replay', '1s')
      return [name, ...both, await wait()]
    })
    await sleep(app.world, 10_000)
    expect(await client.resolveToken(token, 7)).toBe('accepted')
    expect(await runs.result('a/1')).toEqual(['remind', 7, 7, 7])
  }))

test("an operator's skip closes the token, and a restart makes a new one", () =>
  simulate(async (app) => {
    const { client, runs, token } = await asked(app, async (workflow, wait) => {
      const answer = await wait()
      await workflow.sleep('more work', '10s')
      return answer
    })
    await runs.skip('a/1', { step: 'approval', result: 'by hand' })
    expect(await client.resolveToken(token, 'late')).toBe('too-late')
    expect(await runs.result('a/1')).toBe('by hand')
    await runs.restart('a/1')
    await sleep(app.world, 1_000)
    expect(await client.resolveToken(token, 'old')).toBe('unknown')
    expect(await client.resolveToken((await runs.state<string>('a/1')) as string, 'new')).toBe('accepted')
    expect(await runs.result('a/1')).toBe('new')
  }))

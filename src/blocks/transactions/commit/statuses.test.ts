// A participant's HTTP status must not leave the others prepared.
import { describe, expect, test } from 'vitest'
import { type App, simulate, sleep } from '../../../core/block/test-bed.test-support.ts'
import { TransactionService } from '../transaction-service.ts'

/** A participant that lists its calls. Each call in `statuses` throws that status, `times` times. */
function party(statuses: Record<string, number> = {}, times = Infinity) {
  const calls: string[] = []
  const answer = (call: string) => async () => {
    calls.push(call)
    if (call in statuses && calls.filter((each) => each === call).length <= times)
      throw Object.assign(new Error('no'), { status: statuses[call] })
  }
  return { calls, prepare: answer('prepare'), commit: answer('commit'), abort: answer('abort') }
}

async function finalState(
  app: App,
  protocol: '2pc' | 'tcc',
  parties: Record<string, ReturnType<typeof party>>,
) {
  const order = new TransactionService(app).coordinator('order', parties, { protocol })
  await order.start({ stock: 2, card: 30 }, { id: 'one' })
  await sleep(app.world, 60_000)
  return (await order.status('one')).runState
}

describe.each(['2pc', 'tcc'] as const)('%s', (protocol) => {
  test.each([400, 401, 403, 404])('aborts if a prepare gets a %i', (status) =>
    simulate(async (app) => {
      const parties = { stock: party(), card: party({ prepare: status }) }
      expect(await finalState(app, protocol, parties)).toBe('failed')
      expect(parties.stock.calls).toEqual(['prepare', 'abort'])
    }),
  )

  test.each([400, 401, 404])('repeats a commit that got a %i', (status) =>
    simulate(async (app) => {
      const parties = { stock: party(), card: party({ commit: status }, 1) }
      expect(await finalState(app, protocol, parties)).toBe('completed')
      expect(parties.card.calls).toEqual(['prepare', 'commit', 'commit'])
    }),
  )

  test.each([400, 404])('repeats an abort that got a %i', (status) =>
    simulate(async (app) => {
      const parties = { stock: party({ abort: status }, 1), card: party({ prepare: 500 }) }
      expect(await finalState(app, protocol, parties)).toBe('failed')
      expect(parties.stock.calls).toEqual(['prepare', 'abort', 'abort'])
    }),
  )
})

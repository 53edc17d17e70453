// The scenarios of github.com/temporalio/features that apply here, written for this API under their names there.
// Each runs with a crash before and after every commit. docs/start/comparison.md lists the differences.
import { expect, test } from 'vitest'
import { untilFired } from '../../core/contracts/waiting.ts'
import { type WorkflowTest, testWorkflow } from '../../programs/testing/workflows/test-workflow.ts'
import { reject } from '../queues/job-errors.ts'
import type { TransactionService } from '../transactions/transaction-service.ts'
import type { RunningStep, WorkflowContext } from './engine/workflow-context.ts'

function feature(
  names: string,
  body: (workflows: TransactionService, context: WorkflowTest) => Promise<void>,
): void {
  test(names, () => testWorkflow((context) => body(context.althing.workflows, context), { crashes: true }))
}

const id = '1'
const blocked = (saga: WorkflowContext) => saga.waitFor('go')
const messageOf = ({ message }: Error) => message

feature(
  'activity/{basic_no_workflow_timeout,running_concurrently}, data_converter/{empty,json}',
  async (workflows) => {
    const values = [null, undefined, { a: [1, 'ü'] }]
    const flow = workflows.open('flow', async (saga) => {
      expect(await Promise.all(values.map((value) => saga.step('echo', () => value)))).toStrictEqual(values)
    })
    expect(await flow.run(null)).toBeUndefined()
  },
)

feature('activity/{retry_on_error,heartbeating}', async (workflows) => {
  const count = ({ progress = 0, heartbeat }: RunningStep) => {
    heartbeat(Number(progress) + 1)
    throw new Error(Number(progress) >= 4 ? 'the last try' : 'an early try')
  }
  await expect(
    workflows.open('flow', (saga) => saga.step('count', count, { attempts: 5 })).run(null),
  ).rejects.toThrow('the last try')
})

feature('activity/{cancel_try_cancel,cancel_wait_cancel}', async (workflows) => {
  let [running, runningAtUndo] = [0, -1]
  const work = async ({ signal }: RunningStep) => {
    running += 1
    await Promise.all([flow.signal(id, 'go', null, { key: 'once' }), untilFired(signal)])
    await new Promise((resolve) => setTimeout(resolve, 10))
    running -= 1
  }
  const flow = workflows.open('flow', async (saga): Promise<void> => {
    const step = saga.step('work', work, { compensate: () => (runningAtUndo = running) })
    throw reject((await saga.race({ step, stopped: blocked(saga) })).name)
  })
  await expect(flow.run(null, { id })).rejects.toThrow('stopped')
  // A crash of the test kit leaves the step running.
  if (runningAtUndo !== 0)
    expect((await flow.status(id)).unresolved).toEqual([{ name: 'work', reason: 'unfinished' }])
})

feature('data_converter/failure, child_workflow/throws_on_execute', async (workflows) => {
  const fields = { name: 'TypeError', code: 'card_declined', status: 402 }
  const decline = () => {
    throw reject(
      Object.assign(new Error('no', { cause: new RangeError('limit') }), fields, {
        request: { token: 'secret' },
      }),
    )
  }
  const child = workflows.open('child', (saga) => saga.step('charge', decline))
  const flow = workflows.open('flow', async (saga) => {
    const error = await saga.child('pay', child, null).catch(({ cause }: Error) => cause)
    await saga.sleep('replay', '1d')
    throw error
  })
  const cause = { ...fields, message: 'no', cause: { name: 'RangeError', message: 'limit' } }
  await expect(flow.run(null, { id })).rejects.toMatchObject({ code: 'failed', cause })
  expect(JSON.stringify(await flow.history(id))).not.toContain('secret')
})

feature('child_workflow/{result,signal}, signal/{child_workflow,workflow_to_workflow}', async (workflows) => {
  const child = workflows.open('child', blocked)
  const flow = workflows.open('flow', async (saga) => {
    const result = saga.child('child', child, null, { id })
    await saga.step('tell', ({ key }) => child.signal(id, 'go', 'hello', { key }))
    return await result
  })
  expect(await flow.run(null)).toBe('hello')
})

feature('child_workflow/{start,cancel_abandon}', async (workflows) => {
  const child = workflows.open('child', blocked)
  await workflows.open('flow', async (saga) => void saga.child('child', child, null, { id })).run(null)
  await child.signal(id, 'go', 'alive')
  expect(await child.result(id)).toBe('alive')
})

feature('child_workflow/{cancel_try_cancel,cancel_wait_completed}', async (workflows) => {
  const child = workflows.open('child', blocked)
  const flow = workflows.open('flow', async (saga) => {
    throw reject(
      (await saga.race({ done: saga.child('child', child, null, { id }), late: saga.sleep('limit', '1h') }))
        .name,
    )
  })
  await expect(flow.run(null)).rejects.toThrow('rolled back: late')
  expect((await child.status(id)).state).toBe('aborted')
})

feature(
  'child_workflow/{throws_on_timeout,throws_on_start,throws_on_termination}',
  async (workflows, { sleep }) => {
    const child = workflows.open('child', blocked)
    const flow = workflows.open('flow', async (saga) => {
      const messages: unknown[] = []
      for (const options of [{ id, timeout: 1 }, { id }, { id: '2' }])
        messages.push(await saga.child('child', child, null, options).catch(messageOf))
      return messages
    })
    await flow.start(null, { id })
    await sleep('1m')
    await child.terminate('2')
    expect(await flow.result(id)).toEqual(
      ['time was up', 'child#2: child 1 was rolled back', 'terminated'].map((text) =>
        expect.stringContaining(text),
      ),
    )
  },
)

feature(
  'signal/{basic,external,activities,signal_with_start}, query/successful_query, continue_as_new/{continue_as_same,signals_block_continue_as_new}',
  async (workflows, { sleep }) => {
    const flow = workflows.open('flow', async (saga, sum: number) => {
      saga.setState(sum)
      const add = await saga.waitFor<number>('add')
      return await saga.continueAsNew(await saga.step('add', () => sum + add))
    })
    await flow.signalWithStart(id, 'add', 1, { input: 10 })
    await flow.signal(id, 'add', 2)
    await sleep('1m')
    expect(await flow.state(id)).toBe(13)
  },
)

feature('timer', async (workflows, { now }) => {
  const startMs = now()
  const flow = workflows.open('flow', async (saga) => {
    for (const ms of [-5, 0, 0.5, 1e12]) await saga.sleep('timer', ms)
    return await saga.waitFor('never', { timeout: -1 }).catch(() => saga.now())
  })
  expect(await flow.run(null)).toBe(startMs + 1e12 + 1)
})

feature('reset', async (workflows) => {
  const flow = workflows.open('flow', (saga) => saga.step('key', ({ key }) => key))
  const first = await flow.run(null, { id })
  await flow.restart(id)
  expect(await flow.result(id)).not.toBe(first)
})

feature(
  'update/{basic,activities,deduplication,worker_restart}, continue_as_new/updates_do_not_block_continue_as_new',
  async (workflows) => {
    const flow = workflows.open('flow', async (saga, sum: number): Promise<number> => {
      const next = await saga.race({ add: saga.waitForUpdate<number>('add'), end: saga.sleep('end', '1h') })
      if (next.name === 'end') return sum
      const { value, reply, reject: refuse } = next.value
      if (value < 0) await refuse(new RangeError('negative'))
      else await reply(await saga.step('add', () => sum + value))
      return await saga.continueAsNew(sum + Math.max(0, value))
    })
    await flow.start(0, { id })
    expect(await Promise.all([1, 1].map((add) => flow.update(id, 'add', add, { key: 'once' })))).toEqual([
      1, 1,
    ])
    await expect(flow.update(id, 'add', -1)).rejects.toMatchObject({
      code: 'failed',
      cause: { name: 'RangeError' },
    })
    expect(await flow.update(id, 'add', 2)).toBe(3)
    await expect(flow.update(id, 'unknown', null, { timeout: '2h' })).rejects.toThrow(
      'ended without replying',
    )
    await expect(flow.update(id, 'add', 1)).rejects.toMatchObject({ code: 'conflict', outcome: 'none' })
    expect([await flow.result(id), await flow.update(id, 'add', 1, { key: 'once' })]).toEqual([3, 1])
  },
)

feature('update/self', async (workflows) => {
  const flow = workflows.open('flow', async (saga): Promise<unknown> => {
    const asked = saga.step('ask', ({ key, signal }) => flow.update(id, 'ping', null, { key, signal }))
    await (await saga.waitForUpdate('ping')).reply('pong')
    return await asked
  })
  expect(await flow.run(null, { id })).toBe('pong')
})

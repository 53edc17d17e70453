// Applications change the settings that `durable` has returned.
import { generateText, isStepCount, jsonSchema, tool, ToolLoopAgent, wrapLanguageModel } from 'ai'
import { expect, test } from 'vitest'
import { passOf } from '../../blocks/workflows/engine/function-pass.ts'
import { testWorkflow } from '../../programs/testing/workflows/index.ts'
import { durable } from './index.ts'
import { call, callingModel, modelOf } from './turn-scene.test-support.ts'

// oxlint-disable-next-line no-explicit-any
type Loose = any

/** Runs one turn, and answers each approval with `true`. */
async function runTurn(findsLateTools: boolean, body: (settings: (more: object) => Loose) => unknown) {
  const seen = { asked: 0, paid: 0, steps: [] as string[] }
  await testWorkflow(async ({ althing: { workflows } }) => {
    const pay = tool({ inputSchema: jsonSchema({ type: 'object' }), execute: async () => ++seen.paid })
    const base = { model: callingModel(call('1', 'pay')), tools: { pay }, stopWhen: isStepCount(5) }
    const onApproval = ({ token }: { token: string }) => (seen.asked++, workflows.resolveToken(token, true))
    const turns = workflows.open('turn', async (workflow) => {
      // A stored run may have this rule.
      if (!findsLateTools) Object.defineProperty(passOf(workflow), 'findsLateTools', { value: false })
      await body((more) => durable(workflow, { ...base, ...more }, { onApproval }))
    })
    await turns.run(null, { id: '1' })
    seen.steps = (await turns.status('1')).steps.map(({ name }) => name)
  })
  return seen
}

const wrapped = ({ pay }: Loose) => ({
  pay: { ...pay, execute: (...given: unknown[]) => pay.execute(...given) },
})
const asking = { toolApproval: { pay: 'user-approval' } }

test.each([true, false])(
  'prepareCall may wrap the model and the tools (findsLateTools: %s)',
  async (findsLateTools) => {
    const prepareCall = (given: Loose) => ({
      ...given,
      model: wrapLanguageModel({ model: given.model, middleware: {} }),
      tools: wrapped(given.tools),
    })
    const seen = await runTurn(findsLateTools, (settings) =>
      new ToolLoopAgent(settings({ ...asking, prepareCall })).generate({ prompt: '?' }),
    )
    expect(seen).toMatchObject({ asked: 1, paid: 1 })
    expect(seen.steps.filter((name) => /^(model|pay)/.test(name))).toEqual(['model', 'pay 1', 'model#2'])
  },
)

test.each([true, false])(
  'a rule that is set later denies the call (findsLateTools: %s)',
  async (findsLateTools) => {
    const seen = await runTurn(findsLateTools, (settings) => {
      const own = settings({ toolApproval: {} })
      own.toolApproval.pay = 'denied'
      return generateText({ ...own, prompt: '?' })
    })
    expect(seen).toMatchObject({ asked: 0, paid: 0 })
  },
)

test('in a run that finds no late tools, a copy of the policy leads to a token', async () => {
  const seen = await runTurn(false, (settings) => {
    const own = settings(asking)
    return generateText({ ...own, toolApproval: { ...own.toolApproval }, prompt: '?' })
  })
  expect(seen).toMatchObject({ asked: 1, paid: 1 })
})

test('a call that is aborted with a text is not retried', async () => {
  const stop = new AbortController()
  const model = modelOf(() => {
    stop.abort('the user stopped it')
    throw stop.signal.reason
  })
  await runTurn(true, (settings) =>
    generateText({ ...settings({ model }), abortSignal: stop.signal, prompt: '?' }).catch(() => {}),
  )
  expect(model.doGenerateCalls).toHaveLength(1)
})

test("a step's lazy promise does its work once", () =>
  testWorkflow(async ({ althing: { workflows } }) => {
    let runs = 0
    class Lazy extends Promise<number> {
      // oxlint-disable-next-line no-thenable
      override then(onValue?: Loose, onError?: Loose): Promise<Loose> {
        return Promise.resolve(++runs).then(onValue, onError)
      }
    }
    await workflows.open('a', (workflow) => workflow.step('query', () => new Lazy(() => {}))).run(null)
    expect(runs).toBe(1)
  }))

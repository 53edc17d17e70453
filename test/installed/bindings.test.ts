// LangChain and the OpenAI Agents SDK ship two builds each. A binding must use the one that its program has loaded.
import { expect, test } from 'vitest'
import { addPackages, folderWith } from './programs.ts'
import { run } from './user-folder.ts'

const names = [
  'althing/langgraph',
  '@langchain/langgraph',
  'althing/openai-agents',
  '@openai/agents',
  'althing',
]
const program = (load: string) => `process.env.OPENAI_AGENTS_DISABLE_TRACING = '1'
Promise.all(${JSON.stringify(names)}.map((name) => ${load}(name))).then(async ([ours, langgraph, agents, sdk, { open }]) => {
  const althing = await open('memory:')
  const model = { getResponse: async () => ({ usage: new sdk.Usage(), output: [{ type: 'message', role: 'assistant', status: 'completed', content: [{ type: 'output_text', text: 'hi' }] }] }) }
  const turns = althing.workflows.open('turn', async (workflow) => (await agents.durable(workflow).run(new sdk.Agent({ name: 'a', model }), '?')) instanceof sdk.RunResult)
  console.log(new ours.AlthingSaver(althing) instanceof langgraph.BaseCheckpointSaver, await turns.run(null))
  await althing.close()
})
`

test('the bindings share the classes of their frameworks, whether those are imported or required', async () => {
  const folder = folderWith({ 'both.mjs': program('import'), 'both.cjs': program('require') })
  addPackages(folder, ['@langchain/core', '@langchain/langgraph', '@openai/agents'])
  for (const file of ['both.mjs', 'both.cjs'])
    expect(await run(folder, process.execPath, file)).toBe('true true')
})

import assert from 'node:assert/strict'
import type { Althing } from 'althing'
import type * as Binding from 'althing/langgraph'
import { century, type Scenario } from './scenario.ts'

const thread = { configurable: { thread_id: 'größe/1' } }

/** Runs two tools, of which one asks. `calls` gets each real call of the other. */
async function graphOf(althing: Althing, { AlthingSaver, durableGraph }: typeof Binding, calls: string[]) {
  const { interrupt, MessagesAnnotation, START, StateGraph } = await import('@langchain/langgraph')
  const { ToolNode } = await import('@langchain/langgraph/prebuilt')
  const { tool } = await import('@langchain/core/tools')
  const schema = { type: 'object' } as const
  const look = tool(() => `seen ${calls.push('look')}`, { name: 'look', schema })
  const ask = tool(() => new Promise((resolve) => setTimeout(resolve, 200)).then(() => interrupt('pay?')), {
    name: 'ask',
    schema,
  })
  const graph = new StateGraph(MessagesAnnotation)
    .addNode('tools', new ToolNode([look, ask]))
    .addEdge(START, 'tools')
    .compile({ checkpointer: new AlthingSaver(althing, { keepFor: century }) })
  return durableGraph(althing, 'open-graph', graph, { keepFor: century })
}

/** A thread of `althing/langgraph` that waits at an interrupt, with a finished tool and a message that is stored in pieces. */
export const openGraph: Scenario = {
  since: '0.6',
  async begin(althing, release) {
    const chat = await graphOf(althing, await release.loadLangGraph(), [])
    const tool_calls = ['look', 'ask'].map((name) => ({ id: name, name, args: {} }))
    await chat.invoke(
      { messages: ['é'.repeat(140_000), { role: 'assistant', content: '', tool_calls }] },
      thread,
    )
  },
  async resume(althing) {
    const calls: string[] = []
    const { Command } = await import('@langchain/langgraph')
    const chat = await graphOf(althing, await import('althing/langgraph'), calls)
    const { messages } = await chat.invoke(new Command({ resume: 'yes' }), thread)
    assert.deepEqual(
      messages.map(({ text }) => text),
      ['é'.repeat(140_000), '', 'seen 1', 'yes'],
    )
    assert.deepEqual(calls, [])
  },
}

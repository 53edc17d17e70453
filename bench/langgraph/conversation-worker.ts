// One process of the `langgraph` area. It takes a turn in each thread that it is sent, and answers when all are stored.
import { AIMessage, type BaseMessage } from '@langchain/core/messages'
import { tool } from '@langchain/core/tools'
import { MessagesAnnotation, START, StateGraph } from '@langchain/langgraph'
import { ToolNode, toolsCondition } from '@langchain/langgraph/prebuilt'
import { PostgresSaver } from '@langchain/langgraph-checkpoint-postgres'
import { open } from 'althing'
import { AlthingSaver } from 'althing/langgraph'
import { readFileSync } from 'node:fs'
import { z } from 'zod'

export type Side = 'ours' | 'peer'
export interface Order {
  readonly side: Side
  readonly threads: readonly string[]
  readonly turn: number
}

const [oursUrl, peerUrl, textFile] = process.argv.slice(2) as [string, string, string]
const prose = readFileSync(textFile, 'utf8')
/** Real prose, so that PostgreSQL compresses it as much as it would a conversation. */
function text(chars: number): string {
  const at = Math.floor(Math.random() * (prose.length - chars))
  return prose.slice(at, at + chars)
}

const search = tool(() => text(1_000), { name: 'search', schema: z.object({ query: z.string() }) })
function model({ messages }: { messages: BaseMessage[] }) {
  const usage_metadata = {
    input_tokens: 130 * messages.length,
    output_tokens: 150,
    total_tokens: 130 * messages.length + 150,
  }
  const tool_calls = [{ id: `call_${crypto.randomUUID()}`, name: 'search', args: { query: text(40) } }]
  const reply = messages.at(-1)?.type === 'tool' ? { content: text(600) } : { content: '', tool_calls }
  return { messages: [new AIMessage({ ...reply, usage_metadata })] }
}
const builder = new StateGraph(MessagesAnnotation)
  .addNode('model', model)
  .addNode('tools', new ToolNode([search]))
  .addEdge(START, 'model')
  .addConditionalEdges('model', toolsCondition)
  .addEdge('tools', 'model')

const althing = await open(oursUrl, { timeout: '2m' })
const ours = builder.compile({ checkpointer: new AlthingSaver(althing) })
const peer = builder.compile({ checkpointer: PostgresSaver.fromConnString(peerUrl) })

process.on('message', (order: Order) => void take(order).then(() => process.send?.('done')))
process.on('disconnect', () => process.exit())
process.send?.('ready')

async function take({ side, threads, turn }: Order): Promise<void> {
  const graph = side === 'ours' ? ours : peer
  await Promise.all(
    threads.map(async (thread_id) => {
      const input = { messages: [{ role: 'user', content: text(200) }] }
      const { messages } = await graph.invoke(input, { configurable: { thread_id } })
      if (messages.length !== 4 * (turn + 1))
        throw new Error(`${side} has ${messages.length} messages after turn ${turn}`)
    }),
  )
}

import { tool } from '@langchain/core/tools'
import { Command, interrupt, MessagesAnnotation, START, StateGraph } from '@langchain/langgraph'
import { ToolNode, toolsCondition } from '@langchain/langgraph/prebuilt'
import { MemorySaver } from '@langchain/langgraph'
import { z } from 'zod'
import { model, sendMail } from './stand-ins.ts'

const checkpointer = new MemorySaver()

const mail = tool(({ to }) => sendMail(to), {
  name: 'mail',
  schema: z.object({ to: z.string() }),
})
const graph = new StateGraph(MessagesAnnotation)
  .addNode('model', async ({ messages }) => ({ messages: [await model.invoke(messages)] }))
  .addNode('review', () => new Command({ goto: interrupt('Send it?') ? 'tools' : [] }), { ends: ['tools'] })
  .addNode('tools', new ToolNode([mail]))
  .addEdge(START, 'model')
  .addConditionalEdges('model', toolsCondition, { tools: 'review', __end__: '__end__' })
  .addEdge('tools', 'model')
  .compile({ checkpointer })
const chat = graph

const thread = { configurable: { thread_id: 'grace' } }
await chat.invoke({ messages: ['Say hello to Ada'] }, thread)
const { messages } = await chat.invoke(new Command({ resume: true }), thread)
console.log(messages.at(-1)?.text) // I have sent it.

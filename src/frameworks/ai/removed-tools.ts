// A replay may lack a tool that its history has called, because an MCP server or a deploy has dropped it. The SDK would
// refuse the stored call. So the tool gets a stand-in, whose steps return their stored results. No model sees it.
import { dynamicTool, jsonSchema, NoSuchToolError, type ToolSet } from 'ai'
import { nameOf } from '../agents/tool-step.ts'
import type { Request } from './model-reply.ts'
import type { Agent } from './turn.ts'

const description = 'This tool no longer exists.'
/** A tool's step is named `TOOL CALL_ID`. Those of a sub-agent begin with its own call, and a slash. */
const callName = /^([^ /]+) (?!.*\/.* )(.+)$/
const modelName = /(^|[ /])model(#\d+)?$/

/** The stand-ins for these tools. A tool with a call in flight gets none: that call must learn its outcome first. */
export function standInsFor({ pass, scope }: Agent, tools: ToolSet): ToolSet {
  if (pass === undefined || pass.unreachedSteps.size === 0) return {}
  const prefix = scope === undefined ? '' : `${scope}/`
  const known = new Set(Object.keys(tools).map((toolName) => nameOf({ toolName, toolCallId: '-' })))
  const calls = [...pass.unreachedSteps].flatMap(({ name, effect, state }) => {
    if (effect !== 'external' || !name.startsWith(prefix) || modelName.test(name)) return []
    const [, toolName] = callName.exec(name.slice(prefix.length)) ?? []
    const isRemoved = toolName !== undefined && !known.has(`${toolName} -`)
    return isRemoved ? { toolName, name, isOpen: state === 'open' } : []
  })
  const standIns = [...Map.groupBy(calls, ({ toolName }) => toolName)].flatMap(([toolName, own]) => {
    if (own.some(({ isOpen }) => isOpen)) return []
    // The steps of the tool's own `needsApproval` must be reached too.
    const has = (role: string): boolean => own.some(({ name }) => pass.recorded(`${role} ${name}`))
    const needsApproval = has('check') ? () => false : has('token for approval of')
    const execute = () =>
      Promise.reject(new NoSuchToolError({ toolName, availableTools: Object.keys(tools) }))
    const standIn = dynamicTool({ description, inputSchema: jsonSchema({}), needsApproval, execute })
    return [[toolName, standIn] as const]
  })
  return Object.fromEntries(standIns)
}

export function withoutStandIns(request: Request): Request {
  const tools = request.tools?.filter((tool) => tool.type !== 'function' || tool.description !== description)
  if (tools === undefined || tools.length === request.tools?.length) return request
  return tools.length > 0 ? { ...request, tools } : { ...request, tools: undefined, toolChoice: undefined }
}

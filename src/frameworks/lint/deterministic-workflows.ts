// A lint rule that finds clocks, randomness and I/O in workflow code. It follows the calls of each workflow's
// function within its file. It skips a function that is only passed on, as to `step`, since that may run elsewhere.
import {
  definitionOf,
  enclosingFunction,
  functionOf,
  type Node,
  originOf,
  type RuleContext,
} from './syntax.ts'

const mistakes: readonly (readonly [origin: RegExp, advice: string])[] = [
  [
    /^(Date(\.now)?|(perf_hooks:)?performance\.now|process[.:]hrtime.*|Temporal\.Now\..*)$/,
    'use workflow.now()',
  ],
  [
    /^(Math\.random|crypto[.:](random\w+|getRandomValues)|uuid:v[1467]|nanoid:nanoid)$/,
    'use workflow.random() or workflow.uuid()',
  ],
  [/^(timers(\/promises)?:)?set(Timeout|Interval)$/, 'use workflow.sleep()'],
  [
    /^(fetch$|(fs|dns)(\/promises)?:|child_process:|(net|tls|https?|undici|axios|got|ky):($|fetch|request|connect|createConnection|get|post|put|patch|delete|head))/,
    'move it into workflow.step()',
  ],
]
/** These functions run their callbacks as part of the caller's own work. */
const runsCallbacks =
  /^Promise$|\.(then|catch|finally|map|flatMap|forEach|filter|find\w*|some|every|reduce|sort|toSorted|from)$/
const definesWorkflow = /\bworkflows\s*\.open$/
const takesContext = /^\w+\s*:\s*WorkflowContext\b/
const callsContext = /^(workflow|saga)\s*\.(step|sleep|waitFor|child|race|transaction)$/

interface Call {
  readonly node: Node
  readonly message: string | undefined
  /** The functions in this file that the call runs. */
  readonly runs: readonly (Node | undefined)[]
}

function create(context: RuleContext): Record<string, (node: Node) => void> {
  const { sourceCode } = context
  const callsOf = new Map<Node | undefined, Call[]>()
  const workflows = new Set<Node | undefined>()
  const visitFunction = (node: Node): void => {
    if (node.params?.some((param) => takesContext.test(sourceCode.getText(param)))) workflows.add(node)
  }
  const visitCall = (node: Node): void => {
    const [callee, args = []] = [node.callee as Node, node.arguments]
    const text = sourceCode.getText(callee)
    const origin = originOf(context, callee)
    const owner = enclosingFunction(node)
    if (definesWorkflow.test(text)) workflows.add(functionOf(context, args[1]))
    const definition = callsContext.test(text) ? definitionOf(context, callee.object as Node) : undefined
    if (definition?.type === 'Parameter') workflows.add(definition.node)
    const advice =
      origin === 'Date' && args.length > 0 ? undefined : mistakes.find(([each]) => each.test(origin))?.[1]
    const message =
      advice && `${text}() is outside a step, so each replay of the workflow calls it again; ${advice}`
    const runs = [callee, ...(runsCallbacks.test(text) ? args : [])].map((each) => functionOf(context, each))
    if (owner !== undefined) callsOf.set(owner, [...(callsOf.get(owner) ?? []), { node, message, runs }])
  }
  const report = (): void => {
    // The loop also reaches the functions that it adds.
    for (const each of workflows)
      for (const { node, message, runs } of callsOf.get(each) ?? []) {
        if (message !== undefined) context.report({ node, message })
        for (const called of runs) workflows.add(called)
      }
  }
  return {
    FunctionDeclaration: visitFunction,
    FunctionExpression: visitFunction,
    ArrowFunctionExpression: visitFunction,
    CallExpression: visitCall,
    NewExpression: visitCall,
    'Program:exit': report,
  }
}

const description = "Disallow clocks, random numbers, timers and I/O outside a workflow's steps"

export const deterministicWorkflows = { meta: { type: 'problem', docs: { description }, schema: [] }, create }

import type { WorkflowContext } from '../../../blocks/workflows/engine/workflow-context.ts'
import { pathOf, versionOf } from '../../../blocks/workflows/model/run-record.ts'
import { checkReplay } from '../../../blocks/workflows/engine/dry-replay.ts'
import { recordOf, type SavedHistory } from '../../../blocks/workflows/api/workflow-history.ts'
import { AlthingError, invalidArgument } from '../../../core/contracts/errors.ts'
import { checkedSchema } from '../../../core/messages/types/checked-data.ts'
import type { WorkflowSchemas } from '../../../blocks/workflows/api/typed-signals.ts'
import { storedInput } from '../../../blocks/workflows/model/stored-input.ts'
import { withFakeableTime } from '../../../world/fakeable-time.ts'
import { createNodeWorld } from '../../../world/node-world.ts'
import { checkedVersions } from '../../../blocks/workflows/engine/versions.ts'
import type { WorkflowOptions } from '../../../blocks/workflows/engine/workflow-options.ts'

const maxShown = 10

/**
 * Replays stored histories against a workflow function, to check that it is safe to deploy. It runs no steps, and
 * needs no store. Pass the definition's options: its `schema` checks the inputs, and each run is replayed with its `version`.
 * @throws `conflict`, naming the workflow and step, if the function would suspend any of these workflows.
 */
export async function replayWorkflow<Input>(
  body: (saga: WorkflowContext, input: Input) => Promise<unknown>,
  histories: SavedHistory | readonly SavedHistory[],
  options?: Pick<WorkflowSchemas, 'schema'> & Pick<WorkflowOptions, 'version' | 'earlier'>,
): Promise<void> {
  const schema = options?.schema === undefined ? undefined : checkedSchema('schema', options.schema)
  if (typeof body !== 'function') throw invalidArgument('body', body, 'the function of a workflow')
  const versions = checkedVersions(options ?? {})
  const world = withFakeableTime(createNodeWorld({ dataFolder: '.' }), true)
  const all = [histories].flat()
  const problems: string[] = []
  for (const history of all) {
    const record = recordOf(history)
    const isNewest = versionOf(record) === (versions.version ?? 1)
    const input =
      schema && isNewest && !history.replay.isInputUnchecked
        ? storedInput(schema, record.input.text)
        : undefined
    const definition = {
      ...versions,
      body: (workflow: WorkflowContext, stored: unknown) =>
        body(workflow, (input ? input.value : stored) as Input),
      options: { parkAfter: 1 },
      isUserFunction: true,
    }
    const run = { path: pathOf(history.name, history.id), record }
    const problem =
      input?.refusal !== undefined
        ? `the schema refuses the stored input: ${input.refusal}`
        : await checkReplay(world, definition, run, new AbortController().signal)
    if (problem !== undefined) problems.push(`${history.name} ${history.id}: ${problem}`)
  }
  if (problems.length === 0) return
  const list = problems.slice(0, maxShown).join('\n')
  throw new AlthingError(
    'conflict',
    `the workflow code cannot replay ${problems.length} of ${all.length} histories:\n${list}`,
    {
      details: { problems },
    },
  )
}

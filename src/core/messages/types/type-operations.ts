import { z } from 'zod'
import { formatTable } from '../../base/format-table.ts'
import { textLines } from '../../base/text-lines.ts'
import { type Describes, operationsOn } from '../../block/operation.ts'
import { text, whole } from '../../block/operation-fields.ts'
import { type DeclaredType, declaredTypes, forgetType } from './declared-types.ts'

const declaredType = z
  .object({
    name: z.string(),
    versions: z.array(
      z.object({
        version: whole,
        form: z.record(z.string(), z.any()).optional().describe('the JSON Schema of the payload'),
      }),
    ),
  })
  .meta({ id: 'MessageType' }) satisfies Describes<DeclaredType>

const { read, change } = operationsOn(({ store }) => store)

/** The commands and HTTP routes that list and delete declared message types. */
export const typeOperations = {
  types: read({
    http: 'GET /queues/types',
    summary: 'list the declared message types; --json includes their schemas',
    answer: z.array(declaredType),
    run: (store, _, call) => declaredTypes(store, call),
    show: (types) =>
      formatTable([
        ['TYPE', 'VERSIONS'],
        ...types.map(({ name, versions }) => [name, versions.map(({ version }) => version).join(', ')]),
      ]),
  }),
  forgetType: change({
    http: 'DELETE /queues/types/{type}',
    summary: 'delete the stored schemas of a message type that is no longer used',
    input: { type: text(256).describe('the name of the message type') },
    answer: z.object({ forgotten: z.boolean().describe('false if there was no such type') }),
    run: async (store, { type }, call) => ({ forgotten: await forgetType(store, type, call) }),
    show: ({ forgotten }, { type }) =>
      textLines([forgotten ? `${type} is forgotten` : `there is no type ${type}`]),
  }),
}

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
        form: z.record(z.string(), z.any()).optional().describe('of its data, as JSON Schema'),
      }),
    ),
  })
  .meta({ id: 'MessageType' }) satisfies Describes<DeclaredType>

const { read, change } = operationsOn(({ store }) => store)

export const typeOperations = {
  types: read({
    http: 'GET /queues/types',
    summary: 'show the message types that programs have declared; with --json also their forms',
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
    summary: 'forget the forms of a message type that was only tried out',
    input: { type: text(256).describe('its name') },
    answer: z.object({ forgotten: z.boolean().describe('false: there is none of this name') }),
    run: async (store, { type }, call) => ({ forgotten: await forgetType(store, type, call) }),
    show: ({ forgotten }, { type }) =>
      textLines([forgotten ? `${type} is forgotten` : `there is no type ${type}`]),
  }),
}

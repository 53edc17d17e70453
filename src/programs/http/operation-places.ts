import type { Operation } from '../../core/block/operation.ts'
import { declaredOperations } from '../declared-operations.ts'
import type { Method } from '../../server/http/route.ts'

export interface Place {
  readonly method: Method
  /** Below `/api/v1`. */
  readonly path: string
}

/** The HTTP method and path of a block's operation: as declared, or else derived from its name. */
export function placeOf(
  block: string,
  name: string,
  { http, kind, input = {} }: Pick<Operation, 'http' | 'kind' | 'input'>,
): Place {
  if (http !== undefined) {
    const [method = '', path = ''] = http.split(' ')
    return { method: method.toLowerCase() as Method, path }
  }
  const target = 'name' in input ? '/{name}' : ''
  const action = name === 'list' ? '' : `/${name}`
  return { method: kind === 'read' ? 'get' : 'post', path: `/${block}${target}${action}` }
}

/** The method and path of every operation, by block and name, for the console's client. */
export async function operationPlaces(): Promise<Readonly<Record<string, Readonly<Record<string, Place>>>>> {
  const blocks = (await declaredOperations()).map(([block, { operations }]) => {
    const places = Object.entries(operations).map(([name, each]) => [name, placeOf(block, name, each)])
    return [block, Object.fromEntries(places)]
  })
  return Object.fromEntries(blocks)
}

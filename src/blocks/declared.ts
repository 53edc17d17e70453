import * as list from './list.ts'

type AnyBlock = (typeof list)[keyof typeof list]
type KeysOfAny<Union> = Union extends unknown ? keyof Union : never
type Intersection<Union> = (Union extends unknown ? (each: Union) => void : never) extends (
  all: infer All,
) => void
  ? All
  : never

/**
 * A helper type that collects one property from the definitions of all blocks, such as their services, into a
 * single type.
 */
export type Declared<Field extends KeysOfAny<AnyBlock>> = Intersection<
  Extract<AnyBlock, Record<Field, unknown>>[Field]
>

// Merges one field of all blocks' declarations. Pass a literal, so that the build can leave the other fields out of
// the caller's bundle.
export function declared<Field extends KeysOfAny<AnyBlock>>(field: Field): Declared<Field> {
  return Object.assign(
    {},
    ...Object.values(list).map((block) => Reflect.get(block, field)),
  ) as Declared<Field>
}

// Computes the type that a user's value has after a round trip through the store's JSON.

type Leaf = string | number | boolean | bigint | null | undefined | Date | ArrayBufferView

/** Spares the compiler a walk through recursive JSON types. */
type Plain = Exclude<Leaf, undefined> | readonly Plain[] | { readonly [name: string]: Plain | undefined }

type Dropped = symbol | ((...args: never) => unknown)

/** In a list, JSON has only `null` for a missing value. */
type Item<Value> = unknown extends Value ? Value : Value extends void | Dropped ? null : Stored<Value>

type StoredList<List extends readonly unknown[]> = number extends List['length']
  ? Item<List[number]>[]
  : { [Index in keyof List]: Item<List[Index]> }

/**
 * A value as it is read back. Methods are gone, and an object with `toJSON` is replaced
 * by its result. A class's getters are gone too, but TypeScript cannot tell them from fields.
 */
export type Stored<Value> = unknown extends Value
  ? Value
  : Value extends Plain | void
    ? Value
    : Value extends Dropped
      ? undefined
      : Value extends { toJSON(): infer Json }
        ? Stored<Json>
        : Value extends ReadonlyMap<infer Key, infer Entry>
          ? Map<Item<Key>, Item<Entry>>
          : Value extends ReadonlySet<infer Member>
            ? Set<Item<Member>>
            : Value extends readonly unknown[]
              ? StoredList<Value>
              : { [Name in keyof Value as KeptName<Name, Value[Name]>]: Stored<Value[Name]> }

type KeptName<Name, Field> = Name extends symbol
  ? never
  : unknown extends Field
    ? Name
    : [Field] extends [Dropped]
      ? never
      : Name

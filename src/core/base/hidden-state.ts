// JSON drops a class's #private fields. Reflection cannot see them either, so this reads the source of the class.

/** Matches the use of a private field, but not a private method call. Older targets compile it to a helper. */
const privateField = /\bthis\.#[\w$]+(?![\w$(])|[Pp]rivate_?(?:[Ff]ield_?)?[GgSs]et\b/

const commentOrString = /\/\/.*|\/\*[^]*?\*\/|(['"])(?:\\.|(?!\1).)*\1/g

interface ClassTraits {
  readonly hasFields: boolean
  readonly hasGetter: boolean
}

const plain: ClassTraits = { hasFields: false, hasGetter: false }
/** A cache by the prototypes of the user's classes. */
const traitsByPrototype = new WeakMap<object, ClassTraits>()

/** Classifies private fields. `data`: they are all that the value has, or a getter shows one. `aside`: otherwise. */
export function hiddenStateOf(value: unknown): 'none' | 'aside' | 'data' {
  if (typeof value !== 'object' || value === null) return 'none'
  const { hasFields, hasGetter } = traitsOf(Object.getPrototypeOf(value) as object | null)
  if (!hasFields) return 'none'
  return hasGetter || Object.keys(value).length === 0 ? 'data' : 'aside'
}

function traitsOf(prototype: object | null): ClassTraits {
  if (prototype === null || prototype === Object.prototype) return plain
  const known = traitsByPrototype.get(prototype)
  if (known !== undefined) return known
  const inherited = traitsOf(Object.getPrototypeOf(prototype) as object | null)
  const members: { value?: unknown; get?: unknown }[] = Object.values(
    Object.getOwnPropertyDescriptors(prototype),
  )
  const hasGetter = inherited.hasGetter || members.some(({ get }) => usesPrivateField(get))
  const hasFields = inherited.hasFields || hasGetter || members.some(({ value }) => usesPrivateField(value))
  traitsByPrototype.set(prototype, { hasFields, hasGetter })
  return { hasFields, hasGetter }
}

function usesPrivateField(member: unknown): boolean {
  if (typeof member !== 'function') return false
  return privateField.test(Function.prototype.toString.call(member).replace(commentOrString, ''))
}

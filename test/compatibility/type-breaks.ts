// Compares the types of two releases by what a user's program does with them. Plain assignability is too lax: an option that is gone
// is an unknown property, and a method may ask for more than it did.
import ts from 'typescript-5'
import type { DeclarationProgram, Export } from './public-types.ts'

/** A program is given results and gives arguments. So results may gain fields, and arguments may need fewer. */
type Use = 'result' | 'argument'
const opposite = { result: 'argument', argument: 'result' } as const

const nothing = ts.TypeFlags.Undefined | ts.TypeFlags.Null | ts.TypeFlags.Void

/** The sets `before` and `now` of the program. */
export class TypeComparison {
  readonly #program: DeclarationProgram
  readonly #checker: ts.TypeChecker
  readonly #isExpected: (line: string) => boolean
  /** Types refer to each other in circles. A pair that is being compared has no breaks yet. */
  readonly #found = new Map<string, readonly string[]>()
  /** Pairs of generic types whose members are being compared. */
  readonly #expanding = new Set<string>()
  readonly #ids = new Map<ts.Type, number>()

  /** An expected break is dropped where it is found, so it does not also show in each union that contains its type. */
  constructor(program: DeclarationProgram, isExpected = (_line: string) => false) {
    this.#isExpected = isExpected
    this.#program = program
    this.#checker = program.checker
  }

  /** A line for each break of an entry point, which may have moved to `pathNow`. */
  breaksOf(path: string, pathNow = path): readonly string[] {
    const [before, now] = [this.#program.exportsOf('before', path), this.#program.exportsOf('now', pathNow)]
    if (before.size === 0) throw new Error(`${path} exported nothing before`)
    const found = [...before].flatMap(([name, each]) => {
      const other = now.get(name)
      return other === undefined ? [`${name}: is gone`] : this.#exports(each, other, name)
    })
    return [...new Set(found)]
  }

  #exports(before: Export, now: Export, place: string): readonly string[] {
    if (before.isValue)
      return now.isValue
        ? this.#values(before.symbol, now.symbol, 'result', place)
        : [`${place}: is only a type now`]
    const declared = ({ symbol }: Export): ts.Type => this.#checker.getDeclaredTypeOfSymbol(symbol)
    return this.#types(declared(before), declared(now), 'result', place)
  }

  #values(before: ts.Symbol, now: ts.Symbol, use: Use, place: string): readonly string[] {
    return this.#types(this.#typeOf(before), this.#typeOf(now), use, place)
  }

  /** Without the `undefined` of an optional property or parameter. */
  #typeOf(symbol: ts.Symbol): ts.Type {
    const type = this.#checker.getTypeOfSymbol(symbol)
    return mayBeMissing(symbol) || this.#isOptional(symbol) ? this.#checker.getNonNullableType(type) : type
  }

  #types(before: ts.Type, now: ts.Type, use: Use, place: string): readonly string[] {
    if (before === now) return []
    // A program that hands back an instance of one of our classes has not made it, and uses it as a result.
    if (use === 'argument' && isOfClass(before) && isOfClass(now))
      return this.#types(before, now, 'result', place)
    const pair = `${this.#idOf(before)} ${this.#idOf(now)} ${use}`
    const known = this.#found.get(pair)
    if (known !== undefined) return known
    this.#found.set(pair, [])
    const all =
      before.isUnion() || now.isUnion()
        ? this.#unions(before, now, use, place)
        : this.#single(before, now, use, place)
    const found = all.filter((line) => !this.#isExpected(line))
    this.#found.set(pair, found)
    return found
  }

  /** Each member must still be there. New ones are fine, such as a new error code, unless a result was of one kind only. */
  #unions(before: ts.Type, now: ts.Type, use: Use, place: string): readonly string[] {
    const [old, present] = [membersOf(before), membersOf(now)]
    const isNothing = (type: ts.Type): boolean => (type.flags & nothing) !== 0
    const kinds = old.filter((type) => !isNothing(type))
    const added = present.filter((type) => isNothing(type) || kinds.length === 1)
    const wider =
      use === 'result' && added.some((type) => !this.#fitsOne(old, type, use))
        ? [`${place}: was ${this.#text(before)}, and may be ${this.#text(now)}`]
        : []
    return [
      ...wider,
      ...old
        .filter((type) => use === 'argument' || !isNothing(type))
        .flatMap((type) => this.#closest(present, (other) => this.#types(type, other, use, place)) ?? []),
    ]
  }

  #fitsOne(before: readonly ts.Type[], now: ts.Type, use: Use): boolean {
    return before.some((type) => this.#types(type, now, use, '').length === 0)
  }

  /** The breaks from the candidate that has fewest. */
  #closest<T>(
    candidates: readonly T[],
    compare: (candidate: T) => readonly string[],
  ): readonly string[] | undefined {
    return candidates.map(compare).toSorted((a, b) => a.length - b.length)[0]
  }

  #single(before: ts.Type, now: ts.Type, use: Use, place: string): readonly string[] {
    const isObject = (type: ts.Type): boolean =>
      (type.flags & ts.TypeFlags.Object) !== 0 || type.isIntersection()
    const isOwn = !this.#isForeign(before) && !this.#isForeign(now)
    if (isOwn && isObject(before) && isObject(now)) return this.#instances(before, now, use, place)
    if (before.isTypeParameter() && now.isTypeParameter()) return []
    if (!isOwn && before.symbol === now.symbol) return this.#arguments(before, now, use, place)
    const [source, target] = use === 'result' ? [now, before] : [before, now]
    if (this.#checker.isTypeAssignableTo(source, target) || this.#text(before) === this.#text(now)) return []
    return [`${place}: was ${this.#text(before)}, and is ${this.#text(now)}`]
  }

  /** `Stream<T>.map` returns a `Stream<U>`, and so on without end. Within itself, a generic type is compared by its arguments. */
  #instances(before: ts.Type, now: ts.Type, use: Use, place: string): readonly string[] {
    const [old, present] = [before, now].map((type) => (type as Partial<ts.TypeReference>).target)
    if (!old?.isClassOrInterface() || !present?.isClassOrInterface())
      return this.#objects(before, now, use, place)
    const pair = `${this.#idOf(old)} ${this.#idOf(present)} ${use}`
    if (this.#expanding.has(pair)) return this.#arguments(before, now, use, place)
    this.#expanding.add(pair)
    const found = this.#objects(before, now, use, place)
    this.#expanding.delete(pair)
    return found
  }

  #arguments(before: ts.Type, now: ts.Type, use: Use, place: string): readonly string[] {
    const present = this.#argumentsOf(now)
    return this.#argumentsOf(before).flatMap((type, i) => this.#types(type, present[i] ?? type, use, place))
  }

  #objects(before: ts.Type, now: ts.Type, use: Use, place: string): readonly string[] {
    return [
      ...this.#properties(before, now, use, place),
      ...(use === 'argument' ? this.#newDemands(before, now, place) : []),
      ...this.#signatures(before, now, use, place, ts.SignatureKind.Call),
      ...this.#signatures(before, now, use, place, ts.SignatureKind.Construct),
      ...this.#indexes(before, now, use, place),
    ]
  }

  /** A type of the language's library or of Node, such as a promise or a list: the same for both releases but for its arguments. */
  #isForeign(type: ts.Type): boolean {
    const file = type.symbol?.declarations?.[0]?.getSourceFile()
    return file !== undefined && this.#program.isForeign(file)
  }

  #argumentsOf(type: ts.Type): readonly ts.Type[] {
    return this.#checker.getTypeArguments(type as ts.TypeReference)
  }

  #properties(before: ts.Type, now: ts.Type, use: Use, place: string): readonly string[] {
    const present = this.#membersOf(now)
    return [...this.#membersOf(before)].flatMap(([own, property]) => {
      const name = own === 'prototype' ? place : `${place}.${own}`
      const other = present.get(own)
      if (other === undefined) return [`${name}: is gone`]
      const [wasOptional, isOptional] = [property, other].map(mayBeMissing)
      if (use === 'result' && isOptional && !wasOptional) return [`${name}: may be missing now`]
      if (use === 'argument' && wasOptional && !isOptional) return [`${name}: is required now`]
      return this.#values(property, other, use, name)
    })
  }

  #newDemands(before: ts.Type, now: ts.Type, place: string): readonly string[] {
    // Nobody but the package makes one of its classes.
    if (now.isClass()) return []
    const old = this.#membersOf(before)
    return [...this.#membersOf(now)]
      .filter(([name, property]) => !mayBeMissing(property) && !old.has(name))
      .map(([name]) => `${place}.${name}: is new and required`)
  }

  /** By name; a symbol's is `[name]`. */
  #membersOf(type: ts.Type): ReadonlyMap<string, ts.Symbol> {
    // A list of fixed length may grow. Items that it lost are missed by their index.
    const isList = this.#checker.isTupleType(type)
    const members = this.#checker.getPropertiesOfType(type).filter(({ name }) => !isList || name !== 'length')
    return new Map(
      members.filter(isInReach).map((member) => [member.name.replace(/^__@(\w+)@\d+$/, '[$1]'), member]),
    )
  }

  #signatures(
    before: ts.Type,
    now: ts.Type,
    use: Use,
    place: string,
    kind: ts.SignatureKind,
  ): readonly string[] {
    const present = this.#checker.getSignaturesOfType(now, kind)
    return this.#checker
      .getSignaturesOfType(before, kind)
      .flatMap(
        (signature) =>
          this.#closest(present, (other) => this.#signature(signature, other, use, place)) ?? [
            `${place}: cannot be called now`,
          ],
      )
  }

  #signature(before: ts.Signature, now: ts.Signature, use: Use, place: string): readonly string[] {
    const found = before.parameters.flatMap((parameter, i) => {
      const name = `${place}(${parameter.name})`
      const other = now.parameters[i]
      if (other === undefined) return [`${name}: is gone`]
      return this.#values(parameter, other, opposite[use], name)
    })
    const demands = now.parameters
      .slice(before.parameters.filter((parameter) => !this.#isOptional(parameter)).length)
      .filter((parameter) => use === 'result' && !this.#isOptional(parameter))
      .map(({ name }) => `${place}(${name}): is required now`)
    return [
      ...found,
      ...demands,
      ...this.#types(before.getReturnType(), now.getReturnType(), use, `${place}()`),
    ]
  }

  #isOptional({ valueDeclaration }: ts.Symbol): boolean {
    if (valueDeclaration === undefined || !ts.isParameter(valueDeclaration)) return false
    return (
      valueDeclaration.dotDotDotToken !== undefined || this.#checker.isOptionalParameter(valueDeclaration)
    )
  }

  #indexes(before: ts.Type, now: ts.Type, use: Use, place: string): readonly string[] {
    return this.#checker.getIndexInfosOfType(before).flatMap(({ keyType, type }) => {
      const other = this.#checker.getIndexInfosOfType(now).find((info) => info.keyType === keyType)
      return other === undefined
        ? [`${place}: takes no other names now`]
        : this.#types(type, other.type, use, `${place}[]`)
    })
  }

  #text(type: ts.Type): string {
    return this.#checker.typeToString(type, undefined, ts.TypeFormatFlags.NoTruncation).slice(0, 200)
  }

  #idOf(type: ts.Type): number {
    const id = this.#ids.get(type) ?? this.#ids.size
    this.#ids.set(type, id)
    return id
  }
}

/** Also true for an instance of a generic class. */
function isOfClass(type: ts.Type): boolean {
  return ((type as Partial<ts.TypeReference>).target ?? type).isClass()
}

function membersOf(type: ts.Type): readonly ts.Type[] {
  return type.isUnion() ? type.types : [type]
}

function mayBeMissing({ flags }: ts.Symbol): boolean {
  return (flags & ts.SymbolFlags.Optional) !== 0
}

/** `Stream` is exported only as a type. No program can extend it, and so none can use its protected members. */
function isInReach({ valueDeclaration: member }: ts.Symbol): boolean {
  if (member === undefined || !ts.isClassDeclaration(member.parent) || member.parent.name?.text !== 'Stream')
    return true
  return (ts.getCombinedModifierFlags(member) & ts.ModifierFlags.Protected) === 0
}

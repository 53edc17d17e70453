import ts from 'typescript-5'
import type { PublicOptions } from './public-options.ts'
import type { Value, ValueFlow } from './value-flow.ts'

const maxSteps = 24

/** A command's description ties its `run` in the source to its name on the command line. */
export function flagKey(description: string, field: string): string {
  return `${description.toLowerCase()} ${field}`
}

/** Finds the options and flags from which a value may come. */
export class Origins {
  readonly #checker: ts.TypeChecker
  readonly #flow: ValueFlow
  readonly #options: PublicOptions
  readonly #fields: ReadonlySet<string | undefined>
  readonly #flags: ReadonlyMap<string, string>

  constructor(
    checker: ts.TypeChecker,
    flow: ValueFlow,
    options: PublicOptions,
    flags: ReadonlyMap<string, string>,
  ) {
    this.#checker = checker
    this.#flow = flow
    this.#options = options
    this.#flags = flags
    this.#fields = new Set([...options.names.values()].map((name) => name.split('.').at(-1)))
  }

  of(value: Value, trail: readonly ts.Node[] = []): string[] {
    const { node, path } = value
    if (trail.includes(node) || trail.length > maxSteps || path.length > 3) return []
    // An earlier default has already filled it in.
    if (
      trail.length > 0 &&
      path.length === 0 &&
      (ts.isBindingElement(node) || ts.isParameter(node)) &&
      node.initializer
    )
      return []
    const sources = this.#flow.sources(value)
    const names = this.#flagAt(value) ?? this.#optionsAt(value, sources.length === 0)
    return names.length > 0 ? names : sources.flatMap((each) => this.of(each, [...trail, node]))
  }

  #optionsAt({ node, path }: Value, isEnd: boolean): string[] {
    // Types are costly, so they are asked for only where one is written down, or where the trail ends.
    const isWorthAsking =
      this.#fields.has(path.at(-1)) && (('type' in node && node.type !== undefined) || isEnd)
    if (path.length > 0 && !isWorthAsking) return []
    let fields: ts.Symbol[] | undefined
    for (const name of path)
      fields = (
        fields?.map((each) => this.#checker.getTypeOfSymbol(each)) ?? [this.#checker.getTypeAtLocation(node)]
      )
        .map((type) => this.#checker.getApparentType(type))
        .flatMap((type) => (type.isUnion() ? type.types : [type]))
        .flatMap((type) => type.getProperty(name) ?? [])
    const declarations: ts.Node[] = fields?.flatMap((each) => each.declarations ?? []) ?? [node]
    return declarations.flatMap((each) => this.#options.names.get(each) ?? [])
  }

  #flagAt({ node, path }: Value): string[] | undefined {
    if (!ts.isParameter(node)) return undefined
    const about = ts
      .findAncestor(node, ts.isObjectLiteralExpression)
      ?.properties.filter(ts.isPropertyAssignment)
      .find(({ name }) => ['about', 'summary'].includes(name.getText()))?.initializer
    const flag =
      about && ts.isStringLiteralLike(about) && this.#flags.get(flagKey(about.text, path.join('.')))
    return flag ? [flag] : undefined
  }
}

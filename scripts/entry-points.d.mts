export const entryPoints: readonly {
  readonly name: string
  readonly subpath: string
  readonly folder: string
}[]
export function typesTable(): Readonly<Record<string, unknown>>
export function exportsTable(): Readonly<Record<string, unknown>>

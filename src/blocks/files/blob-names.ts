/** The blob of a block: an upload's id begins with its session's. */
export function blockName(upload: string, number: number): string {
  return `${upload.slice(0, upload.indexOf('-'))}/${upload}.${number}`
}

/** `undefined` for a name that files did not make. */
export function ownersOf(name: string): { readonly session: string; readonly upload: string } | undefined {
  const [, session, upload] = /^([0-9a-f]+)\/([0-9a-f]+-[0-9a-z]+)\.\d+$/.exec(name) ?? []
  return session === undefined || upload === undefined ? undefined : { session, upload }
}

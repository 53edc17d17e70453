/** The blob name of one block of an upload. An upload's id starts with the id of its session. */
export function blockName(upload: string, number: number): string {
  return `${upload.slice(0, upload.indexOf('-'))}/${upload}.${number}`
}

/** Parses a blob name. Returns `undefined` if the files block did not create it. */
export function ownersOf(name: string): { readonly session: string; readonly upload: string } | undefined {
  const [, session, upload] = /^([0-9a-f]+)\/([0-9a-f]+-[0-9a-z]+)\.\d+$/.exec(name) ?? []
  return session === undefined || upload === undefined ? undefined : { session, upload }
}

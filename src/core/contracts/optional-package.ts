import { AlthingError, isAlthingError } from './errors.ts'

/** Loads an optional peer dependency. If it is missing, rejects with `not-found` and the command to install it. */
export async function loadOptionalPackage<Library>(
  name: string,
  version: string,
  neededFor: string,
  load: () => Promise<unknown>,
): Promise<Library> {
  try {
    const library = await load()
    // A CommonJS package comes as the default export of its namespace.
    const hasDefault = typeof library === 'object' && library !== null && 'default' in library
    return (hasDefault ? library.default : library) as Library
  } catch (cause) {
    if (isAlthingError(cause) || !isMissing(cause, name)) throw cause
    throw new AlthingError(
      'not-found',
      `${neededFor} needs the package ${name}, which is not installed: npm install ${name}@${version}`,
      { outcome: 'none', cause, details: { package: name, version } },
    )
  }
}

function isMissing(error: unknown, name: string): boolean {
  const { code, message } = error as { readonly code?: unknown; readonly message?: unknown }
  const isNotFound = code === 'ERR_MODULE_NOT_FOUND' || code === 'MODULE_NOT_FOUND'
  // If one of the package's own dependencies is missing, the installation is broken, and that error must show.
  return isNotFound && String(message).includes(`'${name}'`)
}

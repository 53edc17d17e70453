// Loaded before each test file: listeners that pile up on an emitter are a leak, and fail the run. So does an unknown option.
process.on('warning', (warning) => {
  if (['MaxListenersExceededWarning', 'AlthingWarning'].includes(warning.name)) throw warning
})

export {}

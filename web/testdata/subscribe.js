function usePrice(ticker) {
  const [state, setState] = useState({})
  useEffect(() => {
    const controller = new AbortController()
    const { signal } = controller
    retry(() => ticker.subscribe(price => setState({ price })), { signal })
      .catch(error => signal.aborted || setState({ error }))
    return () => controller.abort()
  }, [ticker])
  return state
}

//! The future type returned by trait objects.

/// A boxed future. It costs one allocation per *pipeline*, not per command.
pub type Boxed<'a, T> = std::pin::Pin<Box<dyn Future<Output = T> + Send + 'a>>;

//! A list that usually has one element, and needs no allocation for that one.

use std::ops::{Deref, DerefMut};
use std::slice;

/// A list that is as large as a `Vec`, or as its element if that is larger. It is read as a slice.
#[derive(Debug)]
pub enum ShortList<T> {
    One(T),
    Any(Vec<T>),
}

impl<T> ShortList<T> {
    /// Appends an element.
    #[inline]
    pub fn push(&mut self, element: T) {
        match self {
            Self::Any(all) if all.is_empty() => *self = Self::One(element),
            Self::Any(all) => all.push(element),
            Self::One(_) => {
                let mut all = std::mem::take(self).into_vec();
                all.push(element);
                *self = Self::Any(all);
            }
        }
    }

    /// The elements as a `Vec`.
    #[must_use]
    pub fn into_vec(self) -> Vec<T> {
        match self {
            Self::One(only) => {
                let mut all = Vec::with_capacity(4);
                all.push(only);
                all
            }
            Self::Any(all) => all,
        }
    }

    /// Appends the elements of another list.
    pub fn append(&mut self, other: Self) {
        match other {
            Self::One(only) => self.push(only),
            Self::Any(all) => all.into_iter().for_each(|element| self.push(element)),
        }
    }
}

impl<T> Default for ShortList<T> {
    fn default() -> Self {
        Self::Any(Vec::new())
    }
}

impl<T> Deref for ShortList<T> {
    type Target = [T];

    fn deref(&self) -> &[T] {
        match self {
            Self::One(only) => slice::from_ref(only),
            Self::Any(all) => all,
        }
    }
}

impl<T> DerefMut for ShortList<T> {
    fn deref_mut(&mut self) -> &mut [T] {
        match self {
            Self::One(only) => slice::from_mut(only),
            Self::Any(all) => all,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::ShortList;

    #[test]
    fn elements_keep_their_order_and_the_first_takes_no_allocation() {
        let mut list = ShortList::default();
        list.push(1);
        assert!(matches!(list, ShortList::One(1)));
        list.append(ShortList::One(2));
        list.append(ShortList::Any(vec![3, 4]));
        assert_eq!(*list, [1, 2, 3, 4]);
    }
}

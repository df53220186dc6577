//! Tests the order in which targets are evaluated.

use super::*;

#[test]
fn targets_are_ordered_after_their_parents() {
    let order = |parents: &[Vec<usize>]| {
        let target = |parents: &Vec<usize>| TargetLayout {
            parents: parents.iter().map(|parent| (TargetNo(*parent), Span::ALL)).collect(),
            ..TargetLayout::default()
        };
        let order = topological_order(&parents.iter().map(target).collect::<Vec<_>>());
        order.into_iter().map(|target| target.0).collect::<Vec<usize>>()
    };
    assert_eq!(order(&[]), []);
    assert_eq!(order(&[vec![], vec![], vec![]]), [0, 1, 2]);
    assert_eq!(order(&[vec![2], vec![], vec![1]]), [1, 2, 0]);
    assert_eq!(order(&[vec![3, 1], vec![2], vec![], vec![2]]), [2, 3, 1, 0]);
    // The longest chain that a fleet file can hold.
    let mut chain: Vec<Vec<usize>> = (1..100_000).map(|parent| vec![parent]).collect();
    chain.push(vec![]);
    assert!(order(&chain).into_iter().eq((0..100_000).rev()));
}

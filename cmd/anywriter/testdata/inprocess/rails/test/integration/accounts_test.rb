require "test_helper"

# Both tests use one name, so the second passes only if the first one's rows are gone.
class AccountsTest < ActionDispatch::IntegrationTest
  test "opens an account" do
    assert_difference("Account.count") { post accounts_url, params: { name: "ann" } }
    assert_redirected_to account_url(Account.last)
    assert_equal "yes", cookies[:greeted]
    follow_redirect!
    assert_equal "ann", response.parsed_body["name"]
    assert_equal "Main", branches(:main).name
  end

  test "deposits" do
    post accounts_url, params: { name: "ann" }
    Account.last.update!(balance: 100)
    post deposits_url, params: { amount: 10 }, as: :json
    assert_response :success
    assert_equal 110, Account.last.balance
    assert_equal 1, Branch.count
  end
end
